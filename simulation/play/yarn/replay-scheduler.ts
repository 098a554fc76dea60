/**
 * Runs our ledger and allocator under the `capacity` policy in place of YARN. Each step starts from
 * YARN's recorded state and returns our decisions.
 */
import { Allocator } from '#actors/master/scheduling/allocator/allocator.ts';
import { type Allocation, Ledger } from '#actors/master/scheduling/ledger/ledger.ts';
import type { Placement } from '#actors/master/scheduling/placement/request.ts';
import { computeFraction } from '#actors/master/scheduling/policies/capacity.ts';
import { policies } from '#actors/master/scheduling/policies/policies.ts';
import { selectVictims } from '#actors/master/scheduling/preemption/victims.ts';
import { type Account, DEFAULT_SETTINGS } from '#actors/master/scheduling/roles/role.ts';
import { Roles } from '#actors/master/scheduling/roles/roles.ts';
import type { AgentId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import { NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { getAppRole, getMinAllocation, getQueueRole, toRoleSettings } from './queues.ts';
import type { Act } from './scenario.ts';
import {
  type App,
  type Ask,
  type Container,
  listQueuePath,
  type Size,
  type YarnState,
} from './yarn-state.ts';

/** YARN behaviours to emulate, to test whether they explain a difference. */
export interface Emulation {
  /** Ignores cpus. */
  readonly memoryAlone?: boolean;
  /** Counts these reservations as allocated: those at the start of the step or those at its end. */
  readonly reserved?: YarnState['reserved'];
  /** Computes guarantees in 32-bit floats and whole MB. */
  readonly inFloats?: boolean;
  /** Applications beyond `max-parallel-apps` wait until others end. */
  readonly parallelApps?: boolean;
}

export interface AllocatedContainer {
  readonly app: string;
  readonly size: Size;
}

export interface Decisions {
  readonly allocated: readonly AllocatedContainer[];
  /** Application names, one entry per killed container. */
  readonly killed: readonly string[];
  /** Free MB on an agent with a backfill reservation. */
  readonly reservedMem: number;
}

/**
 * A dummy consumer that occupies the nodes that must appear full. Its empty guarantee leaves the
 * whole capacity to the queues.
 */
const FILLER = { frameworkId: 'filler' as FrameworkId, role: 'filler', user: '' };
const ASSIGNMENTS_PER_HEARTBEAT =
  'yarn.scheduler.capacity.per-node-heartbeat.maximum-offswitch-assignments';
/** Interval of YARN's preemption monitor. */
const MONITOR_SECONDS = 3;

interface Waiting {
  readonly size: Size;
  readonly ids: Set<RequestId>;
}

export class ReplayScheduler {
  private readonly recorded: YarnState;
  private readonly emulation: Emulation;
  private readonly roles = new Roles();
  private readonly ledger = new Ledger(this.roles);
  private readonly allocator = new Allocator(
    this.ledger,
    // YARN serves the applications of a queue in order of submission, whoever their users are.
    { ...policies.capacity({ roles: this.roles, isStrict: false }), ignoresUsers: true },
  );
  private readonly accounts = new Map<
    string,
    { readonly account: Account; readonly role: string }
  >();
  private readonly containers = new Map<Allocation, Container>();
  private readonly fillers = new Map<string, Allocation>();
  private readonly reservations: Allocation[] = [];
  /** Pending requests by application and ask priority. */
  private readonly waiting = new Map<string, Waiting>();
  private requests = 0;
  private reservedMem = 0;
  private settings = '';

  constructor(recorded: YarnState, emulation: Emulation = {}) {
    this.recorded = recorded;
    this.emulation = emulation;
    this.roles.set(FILLER.role, { ...DEFAULT_SETTINGS, guarantee: { amounts: {} } });
  }

  /** Synchronizes nodes, queues, allocations and pending requests with YARN's recorded state. */
  adopt(): void {
    this.adoptNodes();
    this.adoptQueues();
    this.adoptApps();
    this.adoptContainers();
    for (const app of this.recorded.apps.values()) this.adoptAsks(app);
  }

  decide(act: Act): Decisions {
    const given: AllocatedContainer[] = [];
    const killed: string[] = [];
    this.reserve();
    this.reservedMem = 0;
    if (act.kind === 'heartbeat')
      for (let round = 0; round < act.rounds; round++) {
        const more = this.heartbeat(act.heartbeat);
        given.push(...more);
        if (more.length === 0) break;
      }
    else if (act.kind === 'monitor') killed.push(...this.monitor());
    else if (act.kind === 'run') {
      const nodes = [...this.recorded.nodes.keys()].sort();
      let quiet = 0;
      for (let second = 1; second <= act.run && quiet < MONITOR_SECONDS; second++) {
        const more = this.heartbeat(nodes);
        const gone = second % MONITOR_SECONDS === 0 ? this.monitor() : [];
        given.push(...more);
        killed.push(...gone);
        quiet = more.length + gone.length === 0 ? quiet + 1 : 0;
      }
    }
    for (const allocation of this.reservations.splice(0)) this.ledger.release(allocation);
    return { allocated: given, killed, reservedMem: this.reservedMem };
  }

  /** Whether killing these containers would take one of their queues below its guarantee. */
  goesBelow(containers: ReadonlySet<string>): boolean {
    const ended = [...this.containers].filter(([, { id }]) => containers.has(id));
    const apps = new Set(ended.map(([, { app }]) => app));
    for (const [allocation] of ended) this.end(allocation);
    const queues = [...apps].flatMap((app) => listQueuePath(this.recorded.apps.get(app)!.queue));
    return queues.some((queue) => {
      const role = this.roles.getOrCreate(getQueueRole(this.recorded, queue));
      return computeFraction(role.allocated.quantities, this.roles.getGuarantee(role)) < 1;
    });
  }

  // ── Steps ───────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Allocates on one node at a time while all other nodes appear full, as YARN does on a node
   * heartbeat.
   */
  private heartbeat(nodes: readonly string[]): readonly AllocatedContainer[] {
    const given: AllocatedContainer[] = [];
    for (const node of this.recorded.nodes.keys()) this.fill(node);
    const placedMax = Number(this.recorded.settings[ASSIGNMENTS_PER_HEARTBEAT] ?? 1);
    for (const node of nodes) {
      this.clear(node);
      const { placements } = this.allocator.allocate({ placedMax, includeOfferQueues: false });
      given.push(...placements.map((placement) => this.placed(placement)));
      for (const kept of this.allocator.reservations.pools)
        if (kept.agentId === node) this.reservedMem = Math.max(this.reservedMem, kept.free.mem);
      this.fill(node);
    }
    for (const node of [...this.fillers.keys()]) this.clear(node);
    return given;
  }

  private placed({ frameworkId, request, allocation }: Placement): AllocatedContainer {
    const { requestId } = request!;
    const waiting = this.waiting.get(requestId.slice(0, requestId.lastIndexOf('/')))!;
    waiting.ids.delete(requestId);
    const { size } = waiting;
    const [app, node] = [frameworkId as string, allocation.pool.agentId as string];
    this.containers.set(allocation, { ...size, id: '', app, node });
    return { app, size };
  }

  private monitor(): readonly string[] {
    if (!this.recorded.hasPreemption) return [];
    const claims = this.allocator.queries.listBlockedDemands();
    const allocations = selectVictims({ ledger: this.ledger, policy: 'capacity', demands: claims });
    return allocations.map((allocation) => {
      const { app } = this.containers.get(allocation)!;
      this.end(allocation);
      return app;
    });
  }

  private fill(node: string): void {
    const { free } = this.ledger.get(node as AgentId)!;
    if (free.mem > 0 || free.cpus > 0)
      this.fillers.set(node, this.ledger.allocate(node as AgentId, FILLER, free, 0));
  }

  private clear(node: string): void {
    const filler = this.fillers.get(node);
    if (filler === undefined) return;
    this.fillers.delete(node);
    this.ledger.release(filler);
  }

  /** Overcommits each reserved node, so that no other application is allocated anything there. */
  private reserve(): void {
    for (const { app: name, node } of this.emulation.reserved ?? []) {
      const app = this.recorded.apps.get(name);
      const account = this.accounts.get(name);
      if (app === undefined || account === undefined || !this.recorded.nodes.has(node)) continue;
      const size = [...app.asks.values()].reduce((a, b) => (b.mem > a.mem ? b : a));
      const consumer = { frameworkId: name as FrameworkId, role: account.role, user: app.user };
      this.reservations.push(
        this.ledger.allocate(node as AgentId, consumer, this.toResources(size), 1),
      );
    }
  }

  private end(allocation: Allocation): void {
    this.containers.delete(allocation);
    this.ledger.release(allocation);
  }

  // ── What YARN holds ─────────────────────────────────────────────────────────────────────────────────────────

  private adoptNodes(): void {
    const { nodes } = this.recorded;
    for (const [node, size] of nodes) {
      const agentId = node as AgentId;
      if (this.ledger.get(agentId)?.agent !== undefined) continue;
      const total = this.toResources(size);
      this.ledger.open({ agentId, hostname: node, attributes: {}, total });
    }
    for (const { agentId } of [...this.ledger.all()])
      if (!nodes.has(agentId)) this.ledger.close(agentId);
  }

  private adoptQueues(): void {
    const queues = [...this.recorded.queues.keys()].filter((queue) => queue !== '');
    const all = queues.map(
      (queue) =>
        [
          getQueueRole(this.recorded, queue),
          toRoleSettings(this.recorded, queue, this.emulation.inFloats === true),
        ] as const,
    );
    const text = JSON.stringify(all);
    if (text === this.settings) return;
    this.settings = text;
    this.roles.smallest = getMinAllocation(this.recorded);
    for (const [role, settings] of all) this.roles.set(role, settings);
    this.allocator.settingsChanged();
  }

  private adoptApps(): void {
    const { apps } = this.recorded;
    for (const [name, { account, role }] of [...this.accounts]) {
      const app = apps.get(name);
      if (app !== undefined && getAppRole(this.recorded, app) === role) continue;
      for (const key of [...this.waiting.keys()])
        if (key.slice(0, key.lastIndexOf('/')) === name) this.trimPending(key, 0);
      for (const [allocation, container] of [...this.containers])
        if (container.app === name) this.end(allocation);
      this.accounts.delete(name);
      this.allocator.deactivateFramework(name as FrameworkId);
      this.ledger.releaseAccount(account);
      if (account.role.settings === DEFAULT_SETTINGS) this.roles.unset(role);
    }
    for (const app of apps.values()) {
      if (this.accounts.has(app.name)) continue;
      const role = getAppRole(this.recorded, app);
      this.accounts.set(app.name, {
        account: this.ledger.acquireAccount(app.name as FrameworkId, role),
        role,
      });
      this.allocator.activateFramework(app.name as FrameworkId);
    }
  }

  /**
   * If any container differs, all are reallocated, because their age order matters for preemption.
   */
  private adoptContainers(): void {
    const recordedContainers = [...this.recorded.containers.values()];
    const toKey = ({ app, node, mem, cpus }: Container) => `${app} ${node} ${mem} ${cpus}`;
    const isSame =
      this.containers.size === recordedContainers.length &&
      [...this.containers.values()].every(
        (one, index) => toKey(one) === toKey(recordedContainers[index]!),
      );
    if (isSame) {
      for (const [index, allocation] of [...this.containers.keys()].entries())
        this.containers.set(allocation, recordedContainers[index]!);
      return;
    }
    for (const allocation of [...this.containers.keys()]) this.end(allocation);
    for (const container of recordedContainers) {
      const { user, priority } = this.recorded.apps.get(container.app)!;
      const { role } = this.accounts.get(container.app)!;
      const consumer = { frameworkId: container.app as FrameworkId, role, user, priority };
      const resources = this.toResources(container);
      const allocation = this.ledger.allocate(container.node as AgentId, consumer, resources, 1);
      this.containers.set(allocation, container);
    }
  }

  private adoptAsks(app: App): void {
    const mayRun = this.emulation.parallelApps !== true || this.runsParallel(app);
    for (const [priority, ask] of app.asks) {
      const key = `${app.name}/${priority}`;
      const waiting = this.waiting.get(key);
      const isOther =
        waiting !== undefined && (waiting.size.mem !== ask.mem || waiting.size.cpus !== ask.cpus);
      this.trimPending(key, isOther || !mayRun ? 0 : ask.count);
      if (mayRun) this.enqueueAsk(app, priority, ask);
    }
  }

  /** Dequeues requests until at most `limit` remain. */
  private trimPending(key: string, limit: number): void {
    const waiting = this.waiting.get(key);
    if (waiting === undefined) return;
    for (const id of [...waiting.ids].slice(limit)) {
      waiting.ids.delete(id);
      this.allocator.dequeue(id);
    }
    if (waiting.ids.size === 0) this.waiting.delete(key);
  }

  private enqueueAsk(app: App, priority: number, ask: Ask): void {
    const key = `${app.name}/${priority}`;
    const waiting = this.waiting.getOrInsertComputed(key, () => ({ size: ask, ids: new Set() }));
    const { mem, cpus, disk, gpus } = this.toResources(ask);
    while (waiting.ids.size < ask.count) {
      const requestId = `${key}/${++this.requests}` as RequestId;
      waiting.ids.add(requestId);
      this.allocator.enqueue({
        requestId,
        frameworkId: app.name as FrameworkId,
        role: this.accounts.get(app.name)!.role,
        user: app.user,
        priority: app.priority,
        // Order by application, then by ask priority.
        order: (app.number * 1e7 + priority) * 1e6 + waiting.ids.size,
        resources: { mem, cpus, disk, gpus, ports: 0 },
        constraints: [],
      });
    }
  }

  private runsParallel({ queue, number }: App): boolean {
    const { queues, apps } = this.recorded;
    const earlier = [...apps.values()].filter((other) => other.number < number);
    return ['', ...listQueuePath(queue)].every((above) => {
      const limit = queues.get(above)?.['max-parallel-apps'];
      const isIn = (other: App) => above === '' || listQueuePath(other.queue).includes(above);
      return limit === undefined || earlier.filter(isIn).length < limit;
    });
  }

  private toResources({ mem, cpus }: Size): Resources {
    return { ...NOTHING, mem, cpus: this.emulation.memoryAlone ? 0 : cpus };
  }
}

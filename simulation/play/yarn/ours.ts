/**
 * Our ledger and allocator under the policy `capacity`, in the place of YARN: begins each step with what YARN held then,
 * and says what it does.
 */
import { Allocator } from '../../../actors/master/scheduling/allocator/allocator.ts';
import { whoGivesBack } from '../../../actors/master/scheduling/allocator/preemption.ts';
import { type Holding, Ledger } from '../../../actors/master/scheduling/ledger/ledger.ts';
import type { Placement } from '../../../actors/master/scheduling/placement/request.ts';
import { partOf } from '../../../actors/master/scheduling/policies/capacity.ts';
import { policies } from '../../../actors/master/scheduling/policies/policies.ts';
import { type Account, DEFAULT_SETTINGS } from '../../../actors/master/scheduling/roles/role.ts';
import { Roles } from '../../../actors/master/scheduling/roles/roles.ts';
import type { AgentId, FrameworkId, RequestId } from '../../../protocol/core/ids.ts';
import { NOTHING, type Resources } from '../../../protocol/resources/resources.ts';
import { roleOf, roleOfApp, settingsOf, smallestOf } from './queues.ts';
import {
  type App,
  type Ask,
  type Container,
  queuesAbove,
  type Recorded,
  type Size,
} from './recorded.ts';
import type { Act } from './scenario.ts';

/** What of YARN's ways is put on ours, to see whether a difference comes of it. */
export interface Manner {
  /** Cpus are not counted. */
  readonly memoryAlone?: boolean;
  /** What is reserved counts as held: at the beginning of the step, or as it was at its end. */
  readonly reserved?: Recorded['reserved'];
  /** Guarantees are in 32-bit floats and whole MB. */
  readonly inFloats?: boolean;
  /** Applications beyond `max-parallel-apps` wait until others end. */
  readonly parallelApps?: boolean;
}

export interface Given {
  readonly app: string;
  readonly size: Size;
}

export interface Decisions {
  readonly given: readonly Given[];
  /** Applications, once for each container. */
  readonly killed: readonly string[];
  /** MB that were free on an agent that was kept for somebody. */
  readonly keptMem: number;
}

/** It has what is to count as full. Its guarantee of nothing leaves all to the queues. */
const FILLER = { frameworkId: 'filler' as FrameworkId, role: 'filler', user: '' };
const A_HEARTBEAT = 'yarn.scheduler.capacity.per-node-heartbeat.maximum-offswitch-assignments';
/** Seconds between two looks of the monitor. */
const MONITOR_SECONDS = 3;

interface Waiting {
  readonly size: Size;
  readonly ids: Set<RequestId>;
}

export class Ours {
  private readonly recorded: Recorded;
  private readonly manner: Manner;
  private readonly roles = new Roles();
  private readonly ledger = new Ledger(this.roles);
  private readonly allocator = new Allocator(
    this.ledger,
    policies.capacity({ roles: this.roles, isStrict: false }),
  );
  private readonly accounts = new Map<
    string,
    { readonly account: Account; readonly role: string }
  >();
  private readonly containers = new Map<Holding, Container>();
  private readonly fillers = new Map<string, Holding>();
  private readonly reservations: Holding[] = [];
  /** By application and priority of the ask. */
  private readonly waiting = new Map<string, Waiting>();
  private requests = 0;
  private keptMem = 0;
  private settings = '';

  constructor(recorded: Recorded, manner: Manner = {}) {
    this.recorded = recorded;
    this.manner = manner;
    this.roles.set(FILLER.role, { ...DEFAULT_SETTINGS, guarantee: { amounts: {} } });
  }

  /** What is waited for and held becomes that of YARN. */
  adopt(): void {
    this.adoptNodes();
    this.adoptQueues();
    this.adoptApps();
    this.adoptContainers();
    for (const app of this.recorded.apps.values()) this.adoptAsks(app);
  }

  decide(act: Act): Decisions {
    const given: Given[] = [];
    const killed: string[] = [];
    this.reserve();
    this.keptMem = 0;
    if (act.kind === 'heartbeat')
      for (let round = 0; round < act.rounds; round++) {
        const more = this.report(act.heartbeat);
        given.push(...more);
        if (more.length === 0) break;
      }
    else if (act.kind === 'monitor') killed.push(...this.monitor());
    else if (act.kind === 'run') {
      const nodes = [...this.recorded.nodes.keys()].sort();
      let quiet = 0;
      for (let second = 1; second <= act.run && quiet < MONITOR_SECONDS; second++) {
        const more = this.report(nodes);
        const gone = second % MONITOR_SECONDS === 0 ? this.monitor() : [];
        given.push(...more);
        killed.push(...gone);
        quiet = more.length + gone.length === 0 ? quiet + 1 : 0;
      }
    }
    for (const holding of this.reservations.splice(0)) this.ledger.give(holding);
    return { given, killed, keptMem: this.keptMem };
  }

  /** Whether a queue would have less than its guarantee if these ended, one of which is its own. */
  goesBelow(containers: ReadonlySet<string>): boolean {
    const ended = [...this.containers].filter(([, { id }]) => containers.has(id));
    const apps = new Set(ended.map(([, { app }]) => app));
    for (const [holding] of ended) this.end(holding);
    const queues = [...apps].flatMap((app) => queuesAbove(this.recorded.apps.get(app)!.queue));
    return queues.some((queue) => {
      const role = this.roles.obtain(roleOf(this.recorded, queue));
      return partOf(role.held.quantities, this.roles.guaranteeOf(role)) < 1;
    });
  }

  // ── Steps ───────────────────────────────────────────────────────────────────────────────────────────────────

  /** One after the other; meanwhile all others count as full. */
  private report(nodes: readonly string[]): readonly Given[] {
    const given: Given[] = [];
    for (const node of this.recorded.nodes.keys()) this.fill(node);
    const placedMax = Number(this.recorded.settings[A_HEARTBEAT] ?? 1);
    for (const node of nodes) {
      this.clear(node);
      const { placements } = this.allocator.allocate({ placedMax, takersToo: false });
      given.push(...placements.map((placement) => this.placed(placement)));
      for (const kept of this.allocator.keptAgents)
        if (kept.agentId === node) this.keptMem = Math.max(this.keptMem, kept.free.mem);
      this.fill(node);
    }
    for (const node of [...this.fillers.keys()]) this.clear(node);
    return given;
  }

  private placed({ frameworkId, request, holding }: Placement): Given {
    const { requestId } = request!;
    const waiting = this.waiting.get(requestId.slice(0, requestId.lastIndexOf('/')))!;
    waiting.ids.delete(requestId);
    const { size } = waiting;
    const [app, node] = [frameworkId as string, holding.books.agentId as string];
    this.containers.set(holding, { ...size, id: '', app, node });
    return { app, size };
  }

  private monitor(): readonly string[] {
    if (!this.recorded.hasPreemption) return [];
    const claims = this.allocator.withoutRoom();
    const holdings = whoGivesBack({ ledger: this.ledger, policy: 'capacity', claims });
    return holdings.map((holding) => {
      const { app } = this.containers.get(holding)!;
      this.end(holding);
      return app;
    });
  }

  private fill(node: string): void {
    const { free } = this.ledger.get(node as AgentId)!;
    if (free.mem > 0 || free.cpus > 0)
      this.fillers.set(node, this.ledger.take(node as AgentId, FILLER, free, 0));
  }

  private clear(node: string): void {
    const filler = this.fillers.get(node);
    if (filler === undefined) return;
    this.fillers.delete(node);
    this.ledger.give(filler);
  }

  /** More than there is on a node: nobody else gets anything there. */
  private reserve(): void {
    for (const { app: name, node } of this.manner.reserved ?? []) {
      const app = this.recorded.apps.get(name);
      const account = this.accounts.get(name);
      if (app === undefined || account === undefined || !this.recorded.nodes.has(node)) continue;
      const size = [...app.asks.values()].reduce((a, b) => (b.mem > a.mem ? b : a));
      const holder = { frameworkId: name as FrameworkId, role: account.role, user: app.user };
      this.reservations.push(this.ledger.take(node as AgentId, holder, this.resourcesOf(size), 1));
    }
  }

  private end(holding: Holding): void {
    this.containers.delete(holding);
    this.ledger.give(holding);
  }

  // ── What YARN holds ─────────────────────────────────────────────────────────────────────────────────────────

  private adoptNodes(): void {
    const { nodes } = this.recorded;
    for (const [node, size] of nodes) {
      const agentId = node as AgentId;
      if (this.ledger.get(agentId)?.agent !== undefined) continue;
      const total = this.resourcesOf(size);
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
          roleOf(this.recorded, queue),
          settingsOf(this.recorded, queue, this.manner.inFloats === true),
        ] as const,
    );
    const text = JSON.stringify(all);
    if (text === this.settings) return;
    this.settings = text;
    this.roles.smallest = smallestOf(this.recorded);
    for (const [role, settings] of all) this.roles.set(role, settings);
    this.allocator.settingsChanged();
  }

  private adoptApps(): void {
    const { apps } = this.recorded;
    for (const [name, { account, role }] of [...this.accounts]) {
      const app = apps.get(name);
      if (app !== undefined && roleOfApp(this.recorded, app) === role) continue;
      for (const key of [...this.waiting.keys()])
        if (key.slice(0, key.lastIndexOf('/')) === name) this.leave(key, 0);
      for (const [holding, container] of [...this.containers])
        if (container.app === name) this.end(holding);
      this.accounts.delete(name);
      this.allocator.deactivateFramework(name as FrameworkId);
      this.ledger.leave(account);
      if (account.role.settings === DEFAULT_SETTINGS) this.roles.unset(role);
    }
    for (const app of apps.values()) {
      if (this.accounts.has(app.name)) continue;
      const role = roleOfApp(this.recorded, app);
      this.accounts.set(app.name, {
        account: this.ledger.enter(app.name as FrameworkId, role),
        role,
      });
      this.allocator.activateFramework(app.name as FrameworkId);
    }
  }

  /** Where they are not the same, all are given again: the order of their ages counts. */
  private adoptContainers(): void {
    const wanted = [...this.recorded.containers.values()];
    const textOf = ({ app, node, mem, cpus }: Container) => `${app} ${node} ${mem} ${cpus}`;
    const isSame =
      this.containers.size === wanted.length &&
      [...this.containers.values()].every((one, index) => textOf(one) === textOf(wanted[index]!));
    if (isSame) {
      for (const [index, holding] of [...this.containers.keys()].entries())
        this.containers.set(holding, wanted[index]!);
      return;
    }
    for (const holding of [...this.containers.keys()]) this.end(holding);
    for (const container of wanted) {
      const { user, priority } = this.recorded.apps.get(container.app)!;
      const { role } = this.accounts.get(container.app)!;
      const holder = { frameworkId: container.app as FrameworkId, role, user, priority };
      const resources = this.resourcesOf(container);
      const holding = this.ledger.take(container.node as AgentId, holder, resources, 1);
      this.containers.set(holding, container);
    }
  }

  private adoptAsks(app: App): void {
    const mayRun = this.manner.parallelApps !== true || this.runsParallel(app);
    for (const [priority, ask] of app.asks) {
      const key = `${app.name}/${priority}`;
      const waiting = this.waiting.get(key);
      const isOther =
        waiting !== undefined && (waiting.size.mem !== ask.mem || waiting.size.cpus !== ask.cpus);
      this.leave(key, isOther || !mayRun ? 0 : ask.count);
      if (mayRun) this.wait(app, priority, ask);
    }
  }

  /** Until no more wait than that. */
  private leave(key: string, most: number): void {
    const waiting = this.waiting.get(key);
    if (waiting === undefined) return;
    for (const id of [...waiting.ids].slice(most)) {
      waiting.ids.delete(id);
      this.allocator.requestLeaves(id);
    }
    if (waiting.ids.size === 0) this.waiting.delete(key);
  }

  private wait(app: App, priority: number, ask: Ask): void {
    const key = `${app.name}/${priority}`;
    const waiting = this.waiting.get(key) ?? { size: ask, ids: new Set() };
    this.waiting.set(key, waiting);
    const { mem, cpus, disk, gpus } = this.resourcesOf(ask);
    while (waiting.ids.size < ask.count) {
      const requestId = `${key}/${++this.requests}` as RequestId;
      waiting.ids.add(requestId);
      this.allocator.requestWaits({
        requestId,
        frameworkId: app.name as FrameworkId,
        role: this.accounts.get(app.name)!.role,
        user: app.user,
        priority: app.priority,
        // First by application, in it by the priority of the ask.
        order: (app.number * 1e7 + priority) * 1e6 + waiting.ids.size,
        resources: { mem, cpus, disk, gpus, ports: 0 },
        constraints: [],
      });
    }
  }

  private runsParallel({ queue, number }: App): boolean {
    const { queues, apps } = this.recorded;
    const earlier = [...apps.values()].filter((other) => other.number < number);
    return ['', ...queuesAbove(queue)].every((above) => {
      const most = queues.get(above)?.['max-parallel-apps'];
      const isIn = (other: App) => above === '' || queuesAbove(other.queue).includes(above);
      return most === undefined || earlier.filter(isIn).length < most;
    });
  }

  private resourcesOf({ mem, cpus }: Size): Resources {
    return { ...NOTHING, mem, cpus: this.manner.memoryAlone ? 0 : cpus };
  }
}

/** YARN's state, reconstructed step by step from a recording. */
import {
  type Act,
  getAppName,
  getParentQueue,
  parsePlacement,
  parseReservations,
  type QueueSettings,
  type RecordedOutcome,
  type Settings,
  type Step,
  type YarnScenario,
} from './scenario.ts';

export interface Size {
  readonly mem: number;
  readonly cpus: number;
}

export interface Ask extends Size {
  /** Number of pending containers. */
  readonly count: number;
}

export interface App {
  readonly name: string;
  /** Submission order. */
  readonly number: number;
  readonly queue: string;
  readonly user: string;
  readonly priority: number;
  /** By priority; the lowest number is served first. */
  readonly asks: Map<number, Ask>;
}

export interface Container extends Size {
  readonly id: string;
  readonly app: string;
  readonly node: string;
}

const SMALLEST = 'yarn.scheduler.minimum-allocation';
const MAX_PRIORITY = 'yarn.cluster.max-application-priority';

export class YarnState {
  readonly isDominant: boolean;
  readonly hasPreemption: boolean;
  settings: Settings;
  /** In configuration order. */
  readonly queues = new Map<string, QueueSettings>();
  readonly nodes: Map<string, Size>;
  readonly apps = new Map<string, App>();
  /** In allocation order. */
  readonly containers = new Map<string, Container>();
  /** Nodes that are reserved for an application and unavailable to all others. */
  reserved: readonly { readonly app: string; readonly node: string }[] = [];
  /** Queue usage at the end of the last step, including reservations. */
  use: Step['then']['queues'] = {};
  private submitted = 0;

  constructor({ calculator, preemption, settings, queues, nodes }: YarnScenario) {
    this.isDominant = calculator === 'dominant';
    this.hasPreemption = preemption;
    this.settings = settings;
    this.nodes = new Map(Object.entries(nodes));
    this.setQueues(queues);
  }

  /** Applies a step's external event. Completed containers are handled by `listCompleted`. */
  begin(act: Act): void {
    if (act.kind === 'submit') this.submit(act);
    else if (act.kind === 'ask')
      this.apps.get(act.ask)?.asks.set(act.priority, this.roundedUp(act));
    else if (act.kind === 'refresh') {
      this.settings = { ...this.settings, ...act.settings };
      this.setQueues(act.refresh);
    } else if (act.kind === 'removeNode') {
      this.nodes.delete(act.removeNode);
      this.drop(({ node }) => node === act.removeNode);
    } else if (act.kind === 'end') this.endApp(act.end);
  }

  /** The containers that the step completes: the oldest `count`, or all on the given node. */
  listCompleted(act: Act): readonly string[] {
    if (act.kind !== 'complete') return [];
    const own = [...this.containers.values()].filter(({ app }) => app === act.complete);
    const ended =
      act.on === undefined ? own.slice(0, act.count) : own.filter(({ node }) => node === act.on);
    return ended.map(({ id }) => id);
  }

  /** Applies YARN's recorded decisions. */
  finish(then: RecordedOutcome): void {
    const killed = Object.values(then.killed).flat();
    for (const id of [...then.completed, ...killed]) this.containers.delete(id);
    for (const text of then.allocated) this.allocate(text);
    // Containers that were allocated and killed in the same step.
    for (const id of killed) this.containers.delete(id);
    this.use = then.queues;
    this.reserved = parseReservations(then);
  }

  /** Returns a copy of the state with the outcome applied. */
  after(then: RecordedOutcome): YarnState {
    const copy: YarnState = Object.assign(Object.create(YarnState.prototype), this, {
      containers: new Map(this.containers),
      apps: new Map(
        [...this.apps].map(([name, app]) => [name, { ...app, asks: new Map(app.asks) }]),
      ),
    });
    copy.finish(then);
    return copy;
  }

  /** The minimum container size. */
  get smallest(): Size {
    return {
      mem: Number(this.settings[`${SMALLEST}-mb`] ?? 1024),
      cpus: Number(this.settings[`${SMALLEST}-vcores`] ?? 1),
    };
  }

  /** Total resources of all nodes. */
  get total(): Size {
    const sizes = [...this.nodes.values()];
    const sumResource = (name: keyof Size) => sizes.reduce((sum, size) => sum + size[name], 0);
    return { mem: sumResource('mem'), cpus: sumResource('cpus') };
  }

  /** MB allocated to a queue and its descendants. */
  getAllocatedMem(queue: string): number {
    let held = 0;
    for (const { app, mem } of this.containers.values())
      if (listQueuePath(this.apps.get(app)!.queue).includes(queue)) held += mem;
    return held;
  }

  countPending(app: string): number {
    return [...(this.apps.get(app)?.asks.values() ?? [])].reduce(
      (sum, { count }) => sum + count,
      0,
    );
  }

  freeOn(node: string): Size {
    let { mem, cpus } = this.nodes.get(node) ?? { mem: 0, cpus: 0 };
    for (const container of this.containers.values())
      if (container.node === node) {
        mem -= container.mem;
        cpus -= container.cpus;
      }
    return { mem, cpus };
  }

  /** Only memory counts, unless the dominant resource calculator is configured. */
  fits(node: string, ask: Size): boolean {
    const free = this.freeOn(node);
    return free.mem >= ask.mem && (!this.isDominant || free.cpus >= ask.cpus);
  }

  private submit(act: Extract<Act, { kind: 'submit' }>): void {
    const { submit: name, queue, user, ask } = act;
    const priority = Math.min(act.priority, Number(this.settings[MAX_PRIORITY] ?? 0));
    const asks = new Map(ask === undefined ? [] : [[ask.priority, this.roundedUp(ask)]]);
    this.apps.set(name, { name, number: ++this.submitted, queue, user, priority, asks });
  }

  /** YARN allocates multiples of the minimum container size. */
  private roundedUp({ count, mem, cpus }: Ask): Ask {
    const up = (amount: number, step: number) => Math.max(1, Math.ceil(amount / step)) * step;
    const { smallest, isDominant } = this;
    return { count, mem: up(mem, smallest.mem), cpus: isDominant ? up(cpus, smallest.cpus) : cpus };
  }

  private setQueues(queues: Readonly<Record<string, QueueSettings>>): void {
    for (const [name, settings] of Object.entries(queues))
      this.queues.set(name, { ...this.queues.get(name), ...settings });
  }

  private endApp(name: string): void {
    this.apps.delete(name);
    this.drop(({ app }) => app === name);
    this.reserved = this.reserved.filter(({ app }) => app !== name);
  }

  private drop(isGone: (container: Container) => boolean): void {
    for (const container of [...this.containers.values()])
      if (isGone(container)) this.containers.delete(container.id);
  }

  /**
   * The recording has no container sizes, so the size is that of the first pending ask that fits on
   * the node.
   */
  private allocate(text: string): void {
    const { id, node } = parsePlacement(text);
    const app = this.apps.get(getAppName(id));
    if (app === undefined) return;
    const asks = [...app.asks].sort(([a], [b]) => a - b);
    const open = asks.filter(([, { count }]) => count > 0);
    const [priority, ask] =
      open.find(([, one]) => this.fits(node, one)) ?? open[0] ?? asks[0] ?? [];
    if (priority === undefined || ask === undefined) return;
    app.asks.set(priority, { ...ask, count: Math.max(0, ask.count - 1) });
    const { mem, cpus } = ask;
    this.containers.set(id, { id, app: app.name, node, mem, cpus });
  }
}

/** The queue and its ancestors, excluding the root. */
export function listQueuePath(queue: string): readonly string[] {
  return queue === '' ? [] : [queue, ...listQueuePath(getParentQueue(queue))];
}

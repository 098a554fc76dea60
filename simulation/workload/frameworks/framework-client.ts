/**
 * An external framework built on the SDK over NATS. It accepts and declines offers, kills tasks,
 * requests resources, acknowledges late and reconciles. Its durable state is in `FrameworkRecords`.
 */

import { type AgentOffers, byAgent } from '#actors/framework/sdk/agent-offers.ts';
import { NatsLink } from '#actors/framework/sdk/nats-link.ts';
import { Scheduler, type TaskInfoInput } from '#actors/framework/sdk/scheduler.ts';
import type { Actor, Ports } from '#actors/ports/actor.ts';
import type { Offer, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { fromMesos, omitRevocable, toMesos } from '#protocol/resources/mesos-resources.ts';
import { contains, countPorts, NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { FrameworkRecords } from '../../records/framework-records.ts';
import { generateTask } from './framework-task.ts';

export interface FrameworkClientOptions {
  /** Process name; task ids are built from it and the run number. */
  readonly name: string;
  readonly cluster: string;
  readonly records: FrameworkRecords;
  readonly random: SeededRandom;
  readonly thinkMs: readonly [number, number];
  readonly tasksMax: number;
  readonly capabilities: readonly string[];
  /**
   * Probability that a delayed acknowledgement is dropped, so that the master must resend the
   * status.
   */
  readonly dropChance: number;
  /** Total resources of each agent. */
  readonly agentTotal: Resources;
  /** The framework is torn down in the recovery phase, instead of waiting for its tasks. */
  readonly tearsDown: boolean;
  readonly run: number;
}

/** Longer than any run, so that the framework's tasks survive its crashes. */
const FAILOVER_SECONDS = 3600;
/** A short offer filter for the recovery phase, so that freed resources are offered again soon. */
const QUIET_REFUSE_SECONDS = 0.3;
/** Id of the request for a whole agent that is made in the recovery phase. */
const LAST_REQUEST = 'last';

export class FrameworkClient implements Actor {
  private readonly ports: Ports;
  private readonly options: FrameworkClientOptions;
  private link: NatsLink | undefined;
  private scheduler: Scheduler | undefined;
  private readonly offers = new Map<string, Offer>();
  private readonly requests = new Set<string>();
  private isSuppressed = false;
  private suppressCount = 0;
  private issuing = true;
  private counter = 0;

  constructor(ports: Ports, options: FrameworkClientOptions) {
    this.ports = ports;
    this.options = options;
  }

  start(): void {
    if (this.issuing) this.open();
    this.next();
  }

  endTurn(): void {
    // Nothing is batched.
  }

  stop(done: () => void): void {
    this.link?.close();
    done();
  }

  /** The state of the subscription statechart. */
  get state(): string {
    return this.link?.state() ?? 'not open';
  }

  stopIssuing(): void {
    this.issuing = false;
  }

  /** Subscribes again if another instance has taken over. */
  contend(): void {
    this.ports.clock.after(0, () => {
      if (this.issuing && this.isDismissed()) this.open();
    });
  }

  /** Disconnects and leaves the framework to the other instance. */
  leave(): void {
    this.stopIssuing();
    this.link?.close();
  }

  /** Called in the recovery phase: tears the framework down or completes its work. */
  probe(): void {
    const { records, tearsDown } = this.options;
    const mayOpen = this.isDismissed() || (this.state === 'tornDown' && !records.isRefused);
    if (this.link === undefined || mayOpen) this.open();
    const { scheduler } = this;
    if (scheduler === undefined || this.state !== 'subscribed') return;
    if (tearsDown) {
      records.recordTeardown();
      scheduler.teardown();
    } else this.finishWork(scheduler);
  }

  /**
   * Revives offers, withdraws requests, requests a whole agent, reconciles open tasks and declines
   * all offers.
   */
  private finishWork(scheduler: Scheduler): void {
    const { records, agentTotal } = this.options;
    if (this.isSuppressed) this.revive();
    this.withdraw([...this.requests].filter((id) => id !== LAST_REQUEST));
    if (!records.isLastRequestMet && !this.requests.has(LAST_REQUEST)) {
      this.requests.add(LAST_REQUEST);
      const resources = toMesos({ ...agentTotal, ports: [] });
      const port_count = countPorts(agentTotal.ports);
      scheduler.request([{ id: LAST_REQUEST, resources, port_count }]);
    }
    this.reconcile();
    this.decline([...this.offers.values()], QUIET_REFUSE_SECONDS);
  }

  // ── The subscription ────────────────────────────────────────────────────────────────────────────────────────

  private open(): void {
    const { cluster, records, capabilities, random } = this.options;
    const link = new NatsLink(this.ports, {
      cluster,
      info: {
        user: 'simulated',
        name: 'simulated',
        id: { value: records.id },
        failover_timeout: FAILOVER_SECONDS,
        capabilities: capabilities.map((type) => ({ type })),
      },
      format: random.pick(['json', 'msgpack']),
    });
    this.link = link;
    this.scheduler = new Scheduler(link, {
      subscribed: () => this.onSubscribed(),
      offers: (offers) => this.onOffers(offers),
      rescinded: (id) => this.offers.delete(id),
      update: (status) => this.update(status),
      error: (message) => this.onError(message),
    });
    link.open();
  }

  private onError(message: string): void {
    this.offers.clear();
    const { records } = this.options;
    if (this.state === 'tornDown' && records.tornDownFromMs !== undefined) records.isRefused = true;
    else records.recordDismissal(this.options.name, this.state, message);
  }

  /** Whether another instance has taken over. */
  private isDismissed(): boolean {
    return this.state === 'dismissed';
  }

  private onSubscribed(): void {
    this.offers.clear();
    this.requests.clear();
    this.isSuppressed = false;
    this.reconcile();
    if (this.options.random.chance(0.3)) this.scheduler?.reconcile();
  }

  private reconcile(): void {
    const open = this.options.records.open();
    // An empty list would mean implicit reconciliation of all tasks.
    if (open.length > 0) this.scheduler?.reconcile(open.map(({ taskId }) => ({ value: taskId })));
  }

  // ── What it does by itself ──────────────────────────────────────────────────────────────────────────────────

  private next(): void {
    const { thinkMs, random } = this.options;
    this.ports.clock.after(random.between(...thinkMs), () => {
      if (this.issuing) this.act();
      this.next();
    });
  }

  private act(): void {
    const { random, records } = this.options;
    // A dismissed instance is restarted eventually.
    if (this.isDismissed() && random.chance(0.1)) this.open();
    if (this.state !== 'subscribed') return;
    const open = records.open();
    const action = random.weighted({
      answer: this.offers.size > 0 ? 8 : 0,
      kill: open.length > 0 ? 1 : 0,
      suppress: this.isSuppressed ? 0 : 0.2,
      revive: this.isSuppressed ? 2 : 0.2,
      reconcile: 0.3,
      request: 0.6,
      withdraw: this.requests.size > 0 ? 0.4 : 0,
    });
    if (action === 'answer') this.answer(random.pick(byAgent([...this.offers.values()])));
    if (action === 'kill') this.kill(random.pick(open).taskId);
    if (action === 'suppress') this.suppress();
    if (action === 'revive') this.revive();
    if (action === 'reconcile') this.reconcile();
    if (action === 'request') this.request();
    if (action === 'withdraw') this.withdraw([random.pick([...this.requests])]);
  }

  private answer(agent: AgentOffers): void {
    const { random, records, tasksMax } = this.options;
    const tasks: TaskInfoInput[] = [];
    if (records.tasks.size < tasksMax && random.chance(0.7))
      for (let count = random.integer(1, 3); count > 0; count--) tasks.push(...this.newTask(agent));
    if (tasks.length === 0) {
      this.decline(agent.offers, random.pick([0, 0, 0.5, 3]));
      return;
    }
    this.forget(agent.offers);
    const filters = random.chance(0.5) ? { refuse_seconds: random.pick([0, 1]) } : undefined;
    this.scheduler?.launch(agent.offers, tasks, filters);
  }

  private newTask(agent: AgentOffers): TaskInfoInput[] {
    const { random, records, name, run } = this.options;
    const task = generateTask(random, `${name}.${run}.${this.counter++}`, agent);
    if (task === undefined) return [];
    records.add(task.record);
    return [task.info];
  }

  private decline(offers: readonly Offer[], seconds: number): void {
    if (offers.length === 0) return;
    this.forget(offers);
    this.scheduler?.decline(offers, { refuse_seconds: seconds });
  }

  private forget(offers: readonly Offer[]): void {
    for (const { id } of offers) this.offers.delete(id.value);
  }

  private kill(taskId: string): void {
    const { random, records } = this.options;
    records.tasks.get(taskId)!.isKillRequested = true;
    this.scheduler?.kill(
      { value: taskId },
      random.chance(0.5) ? { graceSeconds: random.pick([0, 0.1, 1]) } : {},
    );
  }

  private suppress(): void {
    this.isSuppressed = true;
    this.suppressCount++;
    this.scheduler?.suppress();
  }

  private revive(): void {
    const { suppressCount } = this;
    this.scheduler?.revive(
      this.onSuccess(() => {
        // The framework may have suppressed its offers again before this reply.
        if (this.suppressCount === suppressCount) this.isSuppressed = false;
      }),
    );
  }

  private request(): void {
    const { random } = this.options;
    const id = `r${this.counter++}`;
    this.requests.add(id);
    const resources = toMesos({ ...NOTHING, cpus: random.pick([0.5, 2, 4]), mem: 64 });
    this.scheduler?.request([{ id, resources, port_count: random.pick([0, 0, 2]) }]);
  }

  private withdraw(ids: readonly string[]): void {
    if (ids.length === 0) return;
    this.scheduler?.request(
      [],
      ids,
      this.onSuccess(() => {
        for (const id of ids) this.requests.delete(id);
      }),
    );
  }

  // ── What it is told ─────────────────────────────────────────────────────────────────────────────────────────

  private onOffers(offers: readonly Offer[]): void {
    const { records, agentTotal } = this.options;
    for (const offer of offers) {
      this.offers.set(offer.id.value, offer);
      for (const { id } of offer.requests ?? []) {
        this.requests.delete(id);
        if (id === LAST_REQUEST) records.isLastRequestMet = true;
      }
      if (contains(fromMesos(omitRevocable(offer.resources)), agentTotal))
        records.offeredWhole.add(offer.hostname);
    }
    if (!this.issuing) this.decline(offers, QUIET_REFUSE_SECONDS);
  }

  private update(status: TaskStatus): void {
    const { records, random, dropChance } = this.options;
    records.recordStatus(status);
    if (status.uuid === undefined) return;
    if (!this.issuing || random.chance(0.6)) this.acknowledge(status);
    else if (!random.chance(dropChance))
      this.ports.clock.after(random.between(10, 3000), () => this.acknowledge(status));
  }

  private acknowledge(status: TaskStatus): void {
    if (this.state !== 'subscribed') return;
    const { records } = this.options;
    records.recordAcknowledgementSent(status);
    const onAccepted = this.onSuccess(() => records.recordAcknowledgementAccepted(status));
    this.scheduler?.acknowledge(status, isFinal(status.state) ? onAccepted : undefined);
  }

  private onSuccess(run: () => void): (result: { readonly ok: boolean }) => void {
    return ({ ok }) => {
      if (ok) run();
    };
  }
}

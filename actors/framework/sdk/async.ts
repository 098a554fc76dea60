/**
 * The SDK for programs that await: a thin façade over NatsLink and Scheduler, and the one place of the SDK where
 * promises are allowed.
 *
 * ```ts
 * for await (const offers of framework.offers())
 *   for (const agent of byAgent(offers)) {
 *     const resources = agent.allocate({ cpus: 0.1, mem: 32 });
 *     if (resources) await framework.launch(agent.offers, [taskInfo({ id, on: agent, resources, command })]);
 *     else await framework.decline(agent.offers);
 *   }
 * ```
 */
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  type CallReply,
  type Filters,
  getFrameworkRoles,
} from '#protocol/frameworks/framework-api.ts';
import type { ExecutorMessage, Offer, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { FrameworkInfoInput } from '#protocol/frameworks/framework-info.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import { type Abortable, awaitAbortable } from '../../client/abort.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Handlers, OutputRange, SubscribeOptions } from './async-options.ts';
import { NatsLink } from './nats-link.ts';
import { promisify, promisifyRead } from './promisify.ts';
import {
  type ExecutorReference,
  type Operation,
  type RequestInput,
  Scheduler,
  type TaskGroup,
  type TaskInfoInput,
} from './scheduler.ts';

export type { Handlers, SubscribeOptions };

/** Maps each final state of a subscription that ended involuntarily to an error code. */
const errorCodeByState: Readonly<Record<string, ErrorCode>> = {
  tornDown: 'NO_FRAMEWORK',
  dismissed: 'NOT_SUBSCRIBED',
  rejected: 'BAD_REQUEST',
};
const cutOffCodes: readonly ErrorCode[] = ['CONNECTION_LOST', 'NOT_SUBSCRIBED', 'NO_FRAMEWORK'];

export class Framework {
  /** The callback API, for calls that have no method here. */
  readonly scheduler: Scheduler;
  private readonly link: NatsLink;
  private readonly closed: () => Promise<void>;
  private info: FrameworkInfoInput;
  /** The currently suppressed roles; they also apply to resubscriptions. */
  private suppressedRoles: Set<string>;
  private openOffers = new Map<string, Offer>();
  /** Undelivered updates, keyed by task and uuid so that redeliveries are deduplicated. */
  private readonly waitingUpdates = new Map<string, TaskStatus>();
  private readonly waiters = new Set<() => void>();
  private end: { readonly error?: MesozooError } | undefined;
  private isTearingDown = false;
  private subscriptionCount = 0;

  /**
   * Rejects with the master's error (BAD_REQUEST, or NO_FRAMEWORK for an id that was torn down), or
   * with UNAVAILABLE if no master accepts the subscription in time.
   */
  static async subscribe(
    ports: Ports,
    options: SubscribeOptions,
    closed: () => Promise<void> = async () => undefined,
  ): Promise<Framework> {
    const framework = new Framework(ports, options, closed);
    try {
      await framework.firstSubscription(ports, options);
    } catch (error) {
      await framework.close();
      throw error;
    }
    return framework;
  }

  private constructor(ports: Ports, options: SubscribeOptions, closed: () => Promise<void>) {
    this.closed = closed;
    this.info = { user: '', failover_timeout: 0, ...options.info };
    this.suppressedRoles = new Set(options.suppressedRoles?.map(normalizeRole));
    this.link = new NatsLink(ports, {
      cluster: options.cluster ?? 'mz',
      info: this.info,
      offerConstraints: options.offerConstraints,
      suppressedRoles: () => [...this.suppressedRoles],
    });
    this.scheduler = new Scheduler(this.link, {
      ...options.executors,
      subscribed: () => {
        // This also runs at each resubscription, as after a leader change. The offers of the
        // earlier subscription are no longer valid.
        this.openOffers.clear();
        this.subscriptionCount += 1;
        this.wake();
      },
      offers: (offers) => {
        for (const offer of offers) this.openOffers.set(offer.id.value, offer);
        this.wake();
      },
      rescinded: (id) => this.openOffers.delete(id),
      update: (status) => {
        this.waitingUpdates.set(`${status.task_id.value} ${status.uuid ?? status.state}`, status);
        this.wake();
      },
      error: (message) =>
        this.finish(new MesozooError(errorCodeByState[this.link.state()] ?? 'INTERNAL', message)),
    });
  }

  get id(): string {
    return this.link.frameworkId;
  }

  /**
   * Yields batches of the outstanding offers. Ends after `close` or `teardown`; throws if the
   * subscription fails.
   */
  async *offers({ signal }: Abortable = {}): AsyncGenerator<readonly Offer[], void, undefined> {
    while (await this.waitForItems(() => this.openOffers.size, signal)) {
      const batch = [...this.openOffers.values()];
      this.openOffers.clear();
      yield batch;
    }
  }

  /**
   * Yields task status updates, at least once each. An update is acknowledged when the next one is
   * requested; with `acknowledge: false` the caller must call `acknowledge`. Supports one consumer
   * at a time, and ends like `offers`.
   */
  async *updates(
    options: { acknowledge?: boolean } & Abortable = {},
  ): AsyncGenerator<TaskStatus, void, undefined> {
    while (await this.waitForItems(() => this.waitingUpdates.size, options.signal)) {
      const [key, status] = this.waitingUpdates.entries().next().value!;
      // The update stays in the map while it is handled, so that a redelivery in the meantime is
      // ignored.
      yield status;
      this.waitingUpdates.delete(key);
      // The reply is not awaited: if the acknowledgement fails, the master resends the update.
      if (options.acknowledge !== false) this.scheduler.acknowledge(status);
    }
  }

  /**
   * Consumes offers and updates concurrently. Resolves after `close` or `teardown`; rejects if a
   * handler throws or the subscription fails.
   */
  async run(handlers: Handlers, { signal }: Abortable = {}): Promise<void> {
    const offers = async () => {
      for await (const batch of this.offers({ signal })) await handlers.offers(batch);
    };
    const updates = async () => {
      for await (const status of this.updates({ signal })) await handlers.update?.(status);
    };
    // The handlers run concurrently, so one's teardown cuts off the other's calls.
    const ignoreIfTornDown = (error: unknown) => {
      const isCutOff = error instanceof MesozooError && cutOffCodes.includes(error.code);
      if (!(isCutOff && this.isTearingDown)) throw error;
    };
    await Promise.all([offers().catch(ignoreIfTornDown), updates().catch(ignoreIfTornDown)]);
  }

  // Every call rejects with a MesozooError. If the error is not `definite`, the call may still have
  // taken effect.

  launch(
    offers: readonly Pick<Offer, 'id'>[],
    tasks: readonly TaskInfoInput[],
    filters?: Filters,
    { signal }: Abortable = {},
  ): Promise<CallReply<'ACCEPT'>> {
    return promisify(signal, (callback) => this.scheduler.launch(offers, tasks, filters, callback));
  }

  launchGroup(
    offers: readonly Pick<Offer, 'id'>[],
    group: TaskGroup,
    filters?: Filters,
    { signal }: Abortable = {},
  ): Promise<CallReply<'ACCEPT'>> {
    return promisify(signal, (callback) =>
      this.scheduler.launchGroup(offers, group, filters, callback),
    );
  }

  message(message: ExecutorMessage, { signal }: Abortable = {}): Promise<CallReply<'MESSAGE'>> {
    return promisify(signal, (callback) => this.scheduler.message(message, callback));
  }

  shutdown(
    executor: ExecutorReference,
    { signal }: Abortable = {},
  ): Promise<CallReply<'SHUTDOWN'>> {
    return promisify(signal, (callback) => this.scheduler.shutdown(executor, callback));
  }

  accept(
    offers: readonly Pick<Offer, 'id'>[],
    operations: readonly Operation[],
    filters?: Filters,
    { signal }: Abortable = {},
  ): Promise<CallReply<'ACCEPT'>> {
    return promisify(signal, (callback) =>
      this.scheduler.accept(offers, operations, filters, callback),
    );
  }

  decline(
    offers: readonly Pick<Offer, 'id'>[],
    filters?: Filters,
    { signal }: Abortable = {},
  ): Promise<CallReply<'DECLINE'>> {
    return promisify(signal, (callback) => this.scheduler.decline(offers, filters, callback));
  }

  /**
   * Resumes offers and clears decline filters for these roles (default: all roles of the
   * framework).
   */
  revive(roles: readonly string[] = [], { signal }: Abortable = {}): Promise<CallReply<'REVIVE'>> {
    const record = () => {
      for (const role of this.resolveRoles(roles)) this.suppressedRoles.delete(role);
    };
    return promisify(signal, (callback) => this.scheduler.revive(callback, roles), record);
  }

  /** Stops offers for these roles (default: all) until `revive` is called. */
  suppress(
    roles: readonly string[] = [],
    { signal }: Abortable = {},
  ): Promise<CallReply<'SUPPRESS'>> {
    const record = () => {
      for (const role of this.resolveRoles(roles)) this.suppressedRoles.add(role);
    };
    return promisify(signal, (callback) => this.scheduler.suppress(callback, roles), record);
  }

  /**
   * Updates the given fields of the framework's `info`, such as its roles, failover timeout or
   * name.
   */
  update(
    change: Partial<SubscribeOptions['info']>,
    suppressedRoles: readonly string[] = [],
    { signal }: Abortable = {},
  ): Promise<CallReply<'UPDATE_FRAMEWORK'>> {
    const info = { ...this.info, ...change };
    return promisify(
      signal,
      (callback) => this.scheduler.updateFramework(info, suppressedRoles, callback),
      () => {
        this.info = info;
        this.suppressedRoles = new Set(suppressedRoles.map(normalizeRole));
      },
    );
  }

  kill(
    taskId: string,
    { signal, ...options }: { graceSeconds?: number } & Abortable = {},
  ): Promise<CallReply<'KILL'>> {
    return promisify(signal, (callback) =>
      this.scheduler.kill({ value: taskId }, options, callback),
    );
  }

  acknowledge(status: TaskStatus, { signal }: Abortable = {}): Promise<CallReply<'ACKNOWLEDGE'>> {
    // A status without a `uuid`, such as a reply to a reconciliation, is sent only once.
    if (status.uuid === undefined) return Promise.resolve({});
    return promisify(signal, (callback) => this.scheduler.acknowledge(status, callback));
  }

  reconcile(
    taskIds: readonly string[] = [],
    { signal }: Abortable = {},
  ): Promise<CallReply<'RECONCILE'>> {
    return promisify(signal, (callback) =>
      this.scheduler.reconcile(
        taskIds.map((value) => ({ value })),
        callback,
      ),
    );
  }

  request(
    requests: readonly RequestInput[],
    withdraw: readonly string[] = [],
    { signal }: Abortable = {},
  ): Promise<CallReply<'REQUEST'>> {
    return promisify(signal, (callback) => this.scheduler.request(requests, withdraw, callback));
  }

  explain(
    of: { requestId: string } | { taskId: string },
    { signal }: Abortable = {},
  ): Promise<CallReply<'EXPLAIN'>> {
    const target = 'taskId' in of ? { taskId: { value: of.taskId } } : of;
    return promisifyRead(signal, (callback) => this.scheduler.explain(target, callback));
  }

  /**
   * Reads a task's output. A live task can be given by id. For an ended task, pass one of its
   * statuses, which identifies the agent that still has the output.
   */
  readOutput(
    task: string | Pick<TaskStatus, 'task_id' | 'agent_id'>,
    { signal, ...range }: OutputRange & Abortable = {},
  ): Promise<CallReply<'READ_OUTPUT'>> {
    const { task_id, agent_id } =
      typeof task === 'string' ? { task_id: { value: task }, agent_id: undefined } : task;
    const of = { taskId: task_id, ...(agent_id && { agentId: agent_id }), ...range };
    return promisifyRead(signal, (callback) => this.scheduler.readOutput(of, callback));
  }

  /** Removes the framework permanently, kills its tasks and closes the connection. */
  async teardown({ signal }: Abortable = {}): Promise<void> {
    this.isTearingDown = true;
    await promisify(signal, (callback) => this.scheduler.teardown(callback)).catch((error) => {
      // The teardown has succeeded, but the master's NO_FRAMEWORK for a later call has overtaken
      // its reply. That has ended the subscription, and failed all pending calls, including this
      // one.
      if (this.link.state() === 'tornDown') return;
      this.isTearingDown = false;
      throw error;
    });
    await this.close();
  }

  /**
   * Disconnects. The tasks keep running for the failover timeout; a subscription with the same id
   * takes them over.
   */
  async close(): Promise<void> {
    this.link.close();
    this.finish();
    await this.closed();
  }

  private resolveRoles(roles: readonly string[]): readonly string[] {
    return roles.length === 0 ? getFrameworkRoles(this.info) : roles.map(normalizeRole);
  }

  private async firstSubscription(ports: Ports, options: SubscribeOptions): Promise<void> {
    const { deadlineMs = limits.requestDeadlineMs, signal } = options;
    signal?.throwIfAborted();
    const message = 'no master accepted the subscription before the deadline';
    const deadline = ports.clock.after(deadlineMs, () =>
      this.finish(new MesozooError('UNAVAILABLE', message)),
    );
    try {
      this.link.open();
      await this.waitForItems(() => this.subscriptionCount, signal);
    } finally {
      deadline.cancel();
    }
  }

  /**
   * Waits until `count` is positive (true) or the framework is closed (false). Throws if the
   * subscription failed.
   */
  private async waitForItems(count: () => number, signal?: AbortSignal): Promise<boolean> {
    signal?.throwIfAborted();
    while (count() === 0 && this.end === undefined) {
      let waiter: () => void;
      const wait = (resolve: () => void) => {
        waiter = resolve;
        this.waiters.add(waiter);
      };
      await awaitAbortable<void>(signal, wait, () => this.waiters.delete(waiter));
    }
    if (this.end?.error !== undefined) throw this.end.error;
    return this.end === undefined;
  }

  private finish(error?: MesozooError): void {
    this.end ??= { ...(error && { error }) };
    this.wake();
  }

  private wake(): void {
    for (const waiter of this.waiters) waiter();
    this.waiters.clear();
  }
}

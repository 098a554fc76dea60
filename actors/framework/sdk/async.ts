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
import type { z } from 'zod';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  type CallReply,
  type Filters,
  type frameworkInfo,
  getFrameworkRoles,
} from '#protocol/frameworks/framework-api.ts';
import type { ExecutorMessage, Offer, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { FrameworkInfoInput } from '#protocol/frameworks/framework-info.ts';
import type { OfferConstraints } from '#protocol/frameworks/offer-constraints.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import type { Ports } from '../../ports/actor.ts';
import { NatsLink } from './nats-link.ts';
import {
  type ExecutorReference,
  type Operation,
  type RequestInput,
  Scheduler,
  type TaskGroup,
  type TaskInfoInput,
} from './scheduler.ts';
import type { SchedulerHandlers } from './scheduler-handlers.ts';

export interface SubscribeOptions {
  /** Only `name` is required. Pass the `id` of an earlier run to take over its tasks. */
  readonly info: Partial<z.input<typeof frameworkInfo>> & { readonly name: string };
  /** Roles of `info` that get no offers until `revive` is called. */
  readonly suppressedRoles?: readonly string[];
  /** Restricts, per role, which agents are offered. Default: all agents. */
  readonly offerConstraints?: OfferConstraints;
  /** The first token of every subject. Default: `mz`. */
  readonly cluster?: string;
  /** Timeout for the first subscription. Resubscriptions are retried indefinitely. */
  readonly deadlineMs?: number;
  /** Handlers for messages from the framework's executors and for their termination. */
  readonly executors?: Pick<SchedulerHandlers, 'message' | 'executorEnded'>;
}

export interface Handlers {
  /**
   * Offers that the handler neither accepts nor declines stay outstanding until the master rescinds
   * them.
   */
  offers(offers: readonly Offer[]): void | Promise<void>;
  /** The update is acknowledged after the handler returns. */
  update?(status: TaskStatus): void | Promise<void>;
}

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
  private suppressedRoles: ReadonlySet<string>;
  private openOffers = new Map<string, Offer>();
  /** Undelivered updates, keyed by task and uuid so that redeliveries are deduplicated. */
  private readonly waitingUpdates = new Map<string, TaskStatus>();
  private waiters: (() => void)[] = [];
  private end: { readonly error?: MesozooError } | undefined;
  private isTearingDown = false;
  private onFirstSubscribed: () => void = () => undefined;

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
      await framework.firstSubscription(ports, options.deadlineMs ?? limits.requestDeadlineMs);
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
        this.openOffers.clear();
        this.onFirstSubscribed();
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
  async *offers(): AsyncGenerator<readonly Offer[], void, undefined> {
    while (await this.waitForItems(() => this.openOffers.size)) {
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
    options: { acknowledge?: boolean } = {},
  ): AsyncGenerator<TaskStatus, void, undefined> {
    while (await this.waitForItems(() => this.waitingUpdates.size)) {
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
  async run(handlers: Handlers): Promise<void> {
    const offers = async () => {
      for await (const batch of this.offers()) await handlers.offers(batch);
    };
    const updates = async () => {
      for await (const status of this.updates()) await handlers.update?.(status);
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
  ): Promise<CallReply<'ACCEPT'>> {
    return promisify((callback) => this.scheduler.launch(offers, tasks, filters, callback));
  }

  launchGroup(
    offers: readonly Pick<Offer, 'id'>[],
    group: TaskGroup,
    filters?: Filters,
  ): Promise<CallReply<'ACCEPT'>> {
    return promisify((callback) => this.scheduler.launchGroup(offers, group, filters, callback));
  }

  message(message: ExecutorMessage): Promise<CallReply<'MESSAGE'>> {
    return promisify((callback) => this.scheduler.message(message, callback));
  }

  shutdown(executor: ExecutorReference): Promise<CallReply<'SHUTDOWN'>> {
    return promisify((callback) => this.scheduler.shutdown(executor, callback));
  }

  accept(
    offers: readonly Pick<Offer, 'id'>[],
    operations: readonly Operation[],
    filters?: Filters,
  ): Promise<CallReply<'ACCEPT'>> {
    return promisify((callback) => this.scheduler.accept(offers, operations, filters, callback));
  }

  decline(offers: readonly Pick<Offer, 'id'>[], filters?: Filters): Promise<CallReply<'DECLINE'>> {
    return promisify((callback) => this.scheduler.decline(offers, filters, callback));
  }

  /**
   * Resumes offers and clears decline filters for these roles (default: all roles of the
   * framework).
   */
  async revive(roles: readonly string[] = []): Promise<CallReply<'REVIVE'>> {
    const reply = await promisify<CallReply<'REVIVE'>>((callback) =>
      this.scheduler.revive(callback, roles),
    );
    const revived = this.resolveRoles(roles);
    const remaining = [...this.suppressedRoles].filter((role) => !revived.includes(role));
    this.suppressedRoles = new Set(remaining);
    return reply;
  }

  /** Stops offers for these roles (default: all) until `revive` is called. */
  async suppress(roles: readonly string[] = []): Promise<CallReply<'SUPPRESS'>> {
    const reply = await promisify<CallReply<'SUPPRESS'>>((callback) =>
      this.scheduler.suppress(callback, roles),
    );
    this.suppressedRoles = new Set([...this.suppressedRoles, ...this.resolveRoles(roles)]);
    return reply;
  }

  /**
   * Updates the given fields of the framework's `info`, such as its roles, failover timeout or
   * name.
   */
  async update(
    change: Partial<SubscribeOptions['info']>,
    suppressedRoles: readonly string[] = [],
  ): Promise<CallReply<'UPDATE_FRAMEWORK'>> {
    const info = { ...this.info, ...change };
    const reply = await promisify<CallReply<'UPDATE_FRAMEWORK'>>((callback) =>
      this.scheduler.updateFramework(info, suppressedRoles, callback),
    );
    this.info = info;
    this.suppressedRoles = new Set(suppressedRoles.map(normalizeRole));
    return reply;
  }

  kill(taskId: string, options: { graceSeconds?: number } = {}): Promise<CallReply<'KILL'>> {
    return promisify((callback) => this.scheduler.kill({ value: taskId }, options, callback));
  }

  acknowledge(status: TaskStatus): Promise<CallReply<'ACKNOWLEDGE'>> {
    if (status.uuid === undefined) return Promise.resolve({});
    return promisify((callback) => this.scheduler.acknowledge(status, callback));
  }

  reconcile(taskIds: readonly string[] = []): Promise<CallReply<'RECONCILE'>> {
    return promisify((callback) =>
      this.scheduler.reconcile(
        taskIds.map((value) => ({ value })),
        callback,
      ),
    );
  }

  request(
    requests: readonly RequestInput[],
    withdraw: readonly string[] = [],
  ): Promise<CallReply<'REQUEST'>> {
    return promisify((callback) => this.scheduler.request(requests, withdraw, callback));
  }

  explain(of: { requestId: string } | { taskId: string }): Promise<CallReply<'EXPLAIN'>> {
    const target = 'taskId' in of ? { taskId: { value: of.taskId } } : of;
    return promisify((callback) => this.scheduler.explain(target, callback));
  }

  /**
   * Reads a task's output. A live task can be given by id. For an ended task, pass one of its
   * statuses, which identifies the agent that still has the output.
   */
  readOutput(
    task: string | Pick<TaskStatus, 'task_id' | 'agent_id'>,
    range: { stream?: 'stdout' | 'stderr'; offset?: number; length?: number } = {},
  ): Promise<CallReply<'READ_OUTPUT'>> {
    const { task_id, agent_id } =
      typeof task === 'string' ? { task_id: { value: task }, agent_id: undefined } : task;
    const of = { taskId: task_id, ...(agent_id && { agentId: agent_id }), ...range };
    return promisify((callback) => this.scheduler.readOutput(of, callback));
  }

  /** Removes the framework permanently, kills its tasks and closes the connection. */
  async teardown(): Promise<void> {
    this.isTearingDown = true;
    await promisify((callback) => this.scheduler.teardown(callback)).catch((error) => {
      // The refusal of a later call may have overtaken the reply.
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

  private firstSubscription(ports: Ports, deadlineMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const deadline = ports.clock.after(deadlineMs, () =>
        reject(
          new MesozooError(
            'UNAVAILABLE',
            'no master accepted the subscription before the deadline',
          ),
        ),
      );
      this.onFirstSubscribed = () => {
        deadline.cancel();
        resolve();
      };
      this.waiters.push(() => {
        if (this.end?.error === undefined) return;
        deadline.cancel();
        reject(this.end.error);
      });
      this.link.open();
    });
  }

  /**
   * Waits until `count` is positive (true) or the framework is closed (false). Throws if the
   * subscription failed.
   */
  private async waitForItems(count: () => number): Promise<boolean> {
    while (count() === 0 && this.end === undefined)
      await new Promise<void>((resolve) => this.waiters.push(resolve));
    if (this.end?.error !== undefined) throw this.end.error;
    return this.end === undefined;
  }

  private finish(error?: MesozooError): void {
    this.end ??= { ...(error && { error }) };
    this.wake();
  }

  private wake(): void {
    for (const waiter of this.waiters.splice(0)) waiter();
  }
}

function promisify<Reply>(
  call: (
    callback: (result: { ok: true; reply: Reply } | { ok: false; error: MesozooError }) => void,
  ) => void,
): Promise<Reply> {
  return new Promise((resolve, reject) => {
    call((result) => (result.ok ? resolve(result.reply) : reject(result.error)));
  });
}

/**
 * Connects a framework to the leading master over NATS. Subscribes, answers heartbeats and detects
 * missing events. Resubscribes with the same framework id after a gap, a leader change or a
 * disconnection.
 *
 * Each subscription has its own inbox, so events of an earlier subscription are never mistaken for
 * new ones. Every pending call is settled before the next SUBSCRIBED is delivered; from then on the
 * master rejects calls of earlier subscriptions.
 */

import { subscriptionMachine } from '#machines/scheduling/subscription.ts';
import { encode, type PayloadFormat } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';
import { type FrameworkInfoInput, getFrameworkRoles } from '#protocol/frameworks/framework-info.ts';
import type { OfferConstraints } from '#protocol/frameworks/offer-constraints.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import { type Call, type Outcome, RequestMultiplexer } from '../../client/request-multiplexer.ts';
import { followLeadingMaster, type ServerSelector } from '../../client/server-selector.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Delivery, Logger, Ports, Subscription, Timer } from '../../ports/actor.ts';
import { EventStream, type NumberedEvent, readEvent } from './event-stream.ts';
import { PendingCalls } from './pending-calls.ts';
import {
  type End,
  endByError,
  mayRetrySubscribe,
  readOnlyCalls,
  subscriptionLostErrors,
} from './retry-policy.ts';
import type { CallBody, CallBodyFor, CallResult, SchedulerLink } from './scheduler-link.ts';

export interface NatsLinkOptions {
  readonly cluster: string;
  /**
   * With an `id`, takes over that framework's subscription. Without one, registers a new framework
   * with an id derived from its name.
   */
  readonly info: FrameworkInfoInput;
  /**
   * Called before each subscription; returns the roles that should get no offers. Default: none.
   */
  readonly suppressedRoles?: () => readonly string[];
  /**
   * Sent with every SUBSCRIBE and UPDATE_FRAMEWORK, restricted to the framework's current roles.
   */
  readonly offerConstraints?: OfferConstraints | undefined;
  /** The encoding of calls and events. Default: MessagePack. */
  readonly format?: PayloadFormat;
}

const CALL_DEADLINE_MS = 10_000;
const BACKOFF_MIN_MS = 200;
const BACKOFF_MAX_MS = 2000;
/** The leader is considered lost after this many heartbeat intervals without an event. */
const HEARTBEATS_MISSED_MAX = 3;
/**
 * Minimum delay of the heartbeat timer. A timer can fire slightly early, and would otherwise be
 * re-armed in a tight loop.
 */
const HEARTBEAT_CHECK_MIN_MS = 20;
/**
 * Maximum number of events buffered until the SUBSCRIBE reply arrives (the master sends the reply
 * first).
 */
const EARLY_EVENTS_MAX = 1000;
const EMPTY = new Uint8Array();

export class NatsLink implements SchedulerLink {
  readonly frameworkId: string;
  private readonly ports: Ports;
  private readonly options: NatsLinkOptions;
  /** The latest framework info that the master has accepted. */
  private info: FrameworkInfoInput;
  private readonly log: Logger;
  private readonly subject: string;
  private readonly format: PayloadFormat;
  private readonly lifecycle: Lifecycle<typeof subscriptionMachine>;
  private readonly requests: RequestMultiplexer;
  private readonly selector: ServerSelector;
  private readonly calls: PendingCalls;
  private readonly inbox: string;
  private readonly subscription: Subscription;
  private handler: (event: FrameworkEvent) => void = () => undefined;

  /** The number of the current subscription attempt; also the last token of its inbox. */
  private attempt = 0;
  /** Attempts since the last heartbeat; determines the backoff. */
  private attemptsSinceHeartbeat = 0;
  private subscribeCall: Call | undefined;
  private streamId: string | undefined;
  /** The number of calls sent on the current subscription. */
  private callCount = 0;
  private stream = new EventStream();
  private early: NumberedEvent[] = [];
  private lastEventAtMs = 0;
  private heartbeatTimeoutMs = 0;
  private heartbeatTimer: Timer | undefined;

  /** Starts listening on the inbox. SUBSCRIBE is sent only by `open`. */
  constructor(ports: Ports, options: NatsLinkOptions) {
    this.ports = ports;
    this.options = options;
    this.info = options.info;
    this.log = ports.log.child({ part: 'subscription' });
    this.subject = createSubjects(options.cluster, ports.transport.owner).frameworkCall();
    this.format = options.format ?? 'msgpack';
    this.frameworkId = options.info.id?.value ?? generateFrameworkId(options.info.name, ports);
    this.requests = new RequestMultiplexer(ports);
    this.selector = followLeadingMaster(ports);
    this.calls = new PendingCalls(this.requests);
    this.inbox = `${ports.transport.inbox}.${hex(ports.random.bytes(8))}`;
    this.subscription = ports.transport.subscribe(`${this.inbox}.*`, (delivery) =>
      this.receive(delivery),
    );
    ports.transport.onConnection((connected) =>
      this.lifecycle.trySend({ type: connected ? 'CONNECTED' : 'DISCONNECTED' }),
    );
    this.lifecycle = this.createLifecycle();
  }

  open(): void {
    this.lifecycle.trySend({ type: 'OPENED' });
    if (this.ports.transport.isConnected()) this.lifecycle.trySend({ type: 'CONNECTED' });
  }

  /**
   * Disconnects without notifying the master. The tasks keep running until the failover timeout
   * expires.
   */
  close(): void {
    this.lifecycle.trySend({ type: 'CLOSED' });
  }

  /** The current state of the subscription statechart, for example `subscribed`. */
  state(): string {
    return this.lifecycle.state();
  }

  onEvent(handler: (event: FrameworkEvent) => void): void {
    this.handler = handler;
  }

  call<Type extends CallBody['type']>(
    call: CallBodyFor<Type>,
    callback: (result: CallResult<Type>) => void = () => undefined,
  ): void {
    const settle = (result: CallResult<Type>) => {
      if (result.ok) this.recordInfo(call as CallBody);
      callback(result);
    };
    if (!this.lifecycle.matches('subscribed')) {
      settle({
        ok: false,
        error: new MesozooError('NOT_SUBSCRIBED', this.describeNotSubscribed()),
      });
      return;
    }
    const { attempt, streamId } = this;
    this.callCount += 1;
    const payload = {
      ...this.withConstraints(call as CallBody),
      framework_id: { value: this.frameworkId },
      stream_id: streamId,
      sequence: this.callCount,
    };
    try {
      this.calls.send(
        this.subject,
        encode(payload, this.format),
        getDeadlineMs(call as CallBody),
        settle as never,
        (outcome) => {
          if (attempt === this.attempt) this.onCallOutcome((call as CallBody).type, outcome);
        },
      );
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      settle({ ok: false, error });
    }
  }

  private withConstraints(call: CallBody): CallBody {
    if (call.type !== 'UPDATE_FRAMEWORK') return call;
    const constraints = this.selectConstraints(call.update_framework.framework_info);
    return { ...call, update_framework: { ...constraints, ...call.update_framework } };
  }

  private selectConstraints(info: FrameworkInfoInput) {
    const configured = Object.entries(this.options.offerConstraints?.role_constraints ?? {});
    // Drop constraints only for roles that the framework has left. A role that it never had is an
    // error for the master to report.
    const left = getFrameworkRoles(this.options.info).filter(
      (role) => !getFrameworkRoles(info).includes(role),
    );
    const remaining = configured.filter(([role]) => !left.includes(normalizeRole(role)));
    return (
      remaining.length > 0 && {
        offer_constraints: { role_constraints: Object.fromEntries(remaining) },
      }
    );
  }

  /** Remembers an accepted UPDATE_FRAMEWORK, so that a resubscription sends the latest info. */
  private recordInfo(call: CallBody): void {
    if (call.type === 'UPDATE_FRAMEWORK')
      this.info = { failover_timeout: 0, ...call.update_framework.framework_info };
  }

  // ── Subscribing ───────────────────────────────────────────────────────────────────────────────────────────

  private createLifecycle(): Lifecycle<typeof subscriptionMachine> {
    return new Lifecycle(
      subscriptionMachine.provide({
        actions: {
          sendSubscribe: () => this.sendSubscribe(),
          forgetSubscribe: () => this.subscribeCall?.end(),
          beginSubscription: () => this.checkHeartbeat(),
          endSubscription: () => this.endSubscription(),
          release: () => this.release(),
        },
        delays: { backoff: () => this.backoffMs() },
      }),
      { id: `subscription.${this.frameworkId}`, clock: this.ports.clock },
    );
  }

  private sendSubscribe(): void {
    this.attempt += 1;
    this.attemptsSinceHeartbeat += 1;
    this.streamId = undefined;
    this.callCount = 0;
    this.stream = new EventStream();
    this.early = [];
    const framework_id = { value: this.frameworkId };
    const suppressed_roles = this.options.suppressedRoles?.() ?? [];
    const call = {
      type: 'SUBSCRIBE',
      framework_id,
      subscribe: {
        framework_info: { ...this.info, id: framework_id },
        ...(suppressed_roles.length > 0 && { suppressed_roles }),
        ...this.selectConstraints(this.info),
      },
      events: `${this.inbox}.${this.attempt}`,
    };
    this.subscribeCall = this.requests.open((outcome) => this.onSubscribeReply(outcome));
    this.subscribeCall.send(this.subject, encode(call, this.format));
  }

  private onSubscribeReply(outcome: Outcome): void {
    if (outcome.kind === 'reply') {
      this.streamId = String(outcome.value.stream_id);
      const { attempt, early } = this;
      this.early = [];
      for (const event of early) if (this.isOpen(attempt)) this.deliver(event);
      return;
    }
    // Nobody listens for calls while no master leads, as during an election. We retry then, and
    // after an error that is only temporary.
    if (outcome.kind !== 'error' || mayRetrySubscribe(outcome.error)) {
      this.log.debug('subscription failed; will retry', {
        reason: outcome.kind === 'error' ? outcome.error.code : outcome.kind,
      });
      this.lifecycle.send({ type: 'DEFERRED' });
      return;
    }
    const { error } = outcome;
    this.end(endByError[error.code] ?? 'REJECTED', error.message);
  }

  private backoffMs(): number {
    const ceilingMs = Math.min(
      BACKOFF_MAX_MS,
      BACKOFF_MIN_MS * 2 ** Math.max(0, this.attemptsSinceHeartbeat - 1),
    );
    return ceilingMs * (0.5 + this.ports.random.next() / 2);
  }

  // ── Events ────────────────────────────────────────────────────────────────────────────────────────────────

  private receive(delivery: Delivery): void {
    if (!this.isOpen(Number(delivery.subject.slice(this.inbox.length + 1)))) return;
    let event: NumberedEvent;
    try {
      event = readEvent(delivery.payload);
    } catch (error) {
      this.log.warn('cannot decode event', { error });
      this.onLost('an event could not be decoded');
      return;
    }
    // The event has overtaken the reply to SUBSCRIBE. A handler could make no call without the
    // stream id in that reply, so the event waits. One that is dropped here shows up as a gap.
    if (this.streamId === undefined) {
      if (this.early.length < EARLY_EVENTS_MAX) this.early.push(event);
      return;
    }
    // Answering a heartbeat confirms that all earlier events were received.
    if (this.deliver(event) && event.type === 'HEARTBEAT' && delivery.reply !== undefined)
      this.ports.transport.publish(delivery.reply, EMPTY);
  }

  /**
   * Whether `attempt` is the current, live attempt. A lost attempt is closed even before the next
   * one starts.
   */
  private isOpen(attempt: number): boolean {
    const { lifecycle } = this;
    const isOver = !lifecycle.matches('subscribing') && !lifecycle.matches('subscribed');
    return attempt === this.attempt && !isOver;
  }

  /** Delivers the event if it is the next in sequence. Returns whether it was delivered. */
  private deliver(event: NumberedEvent): boolean {
    const check = this.stream.classify(event);
    if (check === 'gap') this.onLost('an event is missing');
    // NATS may lose a message (a gap), or deliver one twice (a repeat).
    if (check !== 'next') return false;
    this.lastEventAtMs = this.ports.clock.monotonicMs();
    if (event.type === 'ERROR') {
      this.end('DISMISSED', event.error.message);
      return false;
    }
    if (event.type === 'SUBSCRIBED') {
      const { heartbeat_interval_seconds, master_info } = event.subscribed;
      this.heartbeatTimeoutMs = heartbeat_interval_seconds * 1000 * HEARTBEATS_MISSED_MAX;
      this.log.info('subscribed', { frameworkId: this.frameworkId, master: master_info.id });
      this.lifecycle.send({ type: 'SUBSCRIBED' });
    }
    if (event.type === 'HEARTBEAT') this.attemptsSinceHeartbeat = 0;
    this.handler(event);
    return true;
  }

  private onLost(reason: string): void {
    if (this.lifecycle.trySend({ type: 'LOST' }))
      this.log.info('subscription lost', { frameworkId: this.frameworkId, reason });
  }

  /**
   * Checks for missed heartbeats with a single timer that re-arms itself; resetting a timer per
   * event would be too costly.
   */
  private checkHeartbeat(): void {
    const dueMs = this.lastEventAtMs + this.heartbeatTimeoutMs - this.ports.clock.monotonicMs();
    if (dueMs <= 0) this.onLost('no heartbeat');
    else
      this.heartbeatTimer = this.ports.clock.after(Math.max(HEARTBEAT_CHECK_MIN_MS, dueMs), () =>
        this.checkHeartbeat(),
      );
  }

  // ── Replies and shutdown ──────────────────────────────────────────────────────────────────────────────────

  private onCallOutcome(type: CallBody['type'], outcome: Outcome): void {
    if (outcome.kind === 'noResponder') this.onLost('there is no leading master');
    else if (outcome.kind === 'timeout') {
      // We cannot tell whether the call has taken effect, or still will. After a new subscription,
      // the master rejects it if it arrives late.
      if (!readOnlyCalls.has(type)) this.onLost(`${type} timed out`);
    } else if (outcome.kind === 'error') {
      if (outcome.error.code === 'NO_FRAMEWORK') this.end('TORN_DOWN', outcome.error.message);
      else if (subscriptionLostErrors.has(outcome.error.code)) this.onLost(outcome.error.message);
    } else if (type === 'TEARDOWN') this.lifecycle.trySend({ type: 'TORN_DOWN' });
  }

  private end(type: End, message: string): void {
    if (!this.lifecycle.trySend({ type })) return;
    this.log.warn('subscription ended', { frameworkId: this.frameworkId, reason: message });
    this.handler({ type: 'ERROR', error: { message } });
  }

  private endSubscription(): void {
    this.heartbeatTimer?.cancel();
    this.calls.failAll(
      new MesozooError('CONNECTION_LOST', 'the subscription ended before the reply arrived'),
    );
  }

  private release(): void {
    this.subscription.unsubscribe();
    this.requests.close();
    this.selector.stop();
  }

  private describeNotSubscribed(): string {
    return this.lifecycle.isDone()
      ? `the subscription has ended: ${this.lifecycle.state()}`
      : `not subscribed at the moment: ${this.lifecycle.state()}`;
  }
}

function generateFrameworkId(name: string, ports: Ports): string {
  const letters = name.replace(/[^A-Za-z0-9_-]+/g, '-').replace(/^[^A-Za-z0-9]+/, '');
  return `${letters.slice(0, 100) || 'framework'}-${hex(ports.random.bytes(4))}`;
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}

function getDeadlineMs(call: CallBody): number {
  const runsSeconds = call.type === 'EXEC' ? (call.exec.timeoutSeconds ?? limits.execSeconds) : 0;
  return CALL_DEADLINE_MS + runsSeconds * 1000;
}

/**
 * Request-reply over the transport. Each call has its own reply subject under the actor's inbox, so
 * replies are matched in any order through a single subscription.
 *
 * One timer sweeps all deadlines. A call that stays open (`expectMore`) can be resent with the same
 * reply subject, and a reply to any of its sends is accepted.
 */

import { decode } from '#protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { hostWritableInbox, parseSubjectHost } from '#protocol/nats/subjects.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import type { Delivery, Ports, Subscription, Timer } from '../ports/actor.ts';

export type Outcome =
  | { readonly kind: 'reply'; readonly value: Record<string, unknown> }
  /** The server replied with `{error}`. `value` is the whole reply. */
  | {
      readonly kind: 'error';
      readonly error: MesozooError;
      readonly value?: Record<string, unknown>;
    }
  /** The subject has no subscribers. */
  | { readonly kind: 'noResponder' }
  | { readonly kind: 'timeout' };

export type OutcomeHandler = (outcome: Outcome) => void;

export interface Call {
  /** May be called again to resend the request, possibly to another subject. */
  send(subject: string, payload: Uint8Array, trace?: TraceContext): void;
  /** Ends the call. Its handler is not called again. */
  end(): void;
}

type ReplyDecoder = (payload: Uint8Array) => { readonly value: Record<string, unknown> };

interface CallOptions {
  readonly deadlineMs?: number;
  readonly expectMore?: boolean;
  /** The joined host whose agent is to reply; no other joined host can. */
  readonly host?: string | undefined;
  /** Ends the reply subject. It must not contain a dot. */
  readonly suffix?: string;
  /** Replaces the validating decoder. */
  readonly decodeReply?: ReplyDecoder | undefined;
}

interface OpenCall {
  /** Receives undefined at the deadline. */
  readonly handler: (delivery: Delivery | undefined) => void;
  readonly deadlineAtMs: number;
  readonly expectMore: boolean;
}

/** Minimum interval between sweeps, and so the most by which a timeout can be late. */
const SWEEP_MIN_MS = 20;
export const NO_RESPONDERS = 503;

export class RequestMultiplexer {
  private readonly ports: Pick<Ports, 'clock' | 'random' | 'transport'>;
  private readonly prefix: string;
  private readonly subscription: Subscription;
  /**
   * A separate inbox for replies from agents on joined hosts, which are trusted less than the
   * servers. Such an agent may publish only below its own host's name, and never learns `prefix`.
   * Created on first use.
   */
  private hostInbox: { readonly token: string; readonly subscription: Subscription } | undefined;
  private readonly calls = new Map<string, OpenCall>();
  private counter = 0;
  private sweepTimer: Timer | undefined;
  private sweepAtMs = Number.POSITIVE_INFINITY;
  private closed = false;

  constructor(ports: Pick<Ports, 'clock' | 'random' | 'transport'>) {
    this.ports = ports;
    this.prefix = `${ports.transport.inbox}.${randomToken(ports.random.bytes(8))}`;
    this.subscription = ports.transport.subscribe(`${this.prefix}.*`, (delivery) =>
      this.receive(delivery.subject.slice(this.prefix.length + 1), delivery),
    );
  }

  get outstanding(): number {
    return this.calls.size;
  }

  /**
   * Opens a call. `handler` gets one outcome, or with `expectMore` every outcome until `end`. A
   * call without a deadline must be ended by the caller.
   */
  open(handler: OutcomeHandler, options: CallOptions = {}): Call {
    const { decodeReply = decode } = options;
    return this.openUndecoded((delivery) => handler(decodeOutcome(delivery, decodeReply)), options);
  }

  /** Like `open`, for a caller that relays the reply. */
  openUndecoded(handler: OpenCall['handler'], options: CallOptions): Call {
    const { host, suffix = '' } = options;
    const number = (this.counter++).toString(36) + suffix;
    const reply = `${host === undefined ? this.prefix : this.prefixFor(host)}.${number}`;
    // A host's call is keyed by its whole reply subject, so that another host cannot answer it by
    // using the same number.
    const id = host === undefined ? number : reply;
    const deadlineAtMs =
      options.deadlineMs === undefined
        ? Number.POSITIVE_INFINITY
        : this.ports.clock.monotonicMs() + options.deadlineMs;
    this.calls.set(id, { handler, deadlineAtMs, expectMore: options.expectMore ?? false });
    this.scheduleSweep(deadlineAtMs);
    return {
      send: (subject, payload, trace) =>
        this.ports.transport.publish(subject, payload, { reply, trace }),
      end: () => {
        this.calls.delete(id);
      },
    };
  }

  /** Sends a request and reports one outcome. Throws PAYLOAD_TOO_LARGE if the transport does. */
  request(
    subject: string,
    payload: Uint8Array,
    deadlineMs: number,
    handler: OutcomeHandler,
    trace?: TraceContext,
    decodeReply?: ReplyDecoder,
  ): Call {
    const call = this.open(handler, { deadlineMs, host: parseSubjectHost(subject), decodeReply });
    call.send(subject, payload, trace);
    return call;
  }

  /** Drops all open calls without calling their handlers. */
  close(): void {
    this.closed = true;
    this.subscription.unsubscribe();
    this.hostInbox?.subscription.unsubscribe();
    this.sweepTimer?.cancel();
    this.calls.clear();
  }

  private prefixFor(host: string): string {
    const { transport, random } = this.ports;
    if (this.hostInbox === undefined) {
      const token = randomToken(random.bytes(8));
      const subscription = transport.subscribe(
        `${hostWritableInbox(transport.inbox, '*')}.${token}.*`,
        (delivery) => this.receive(delivery.subject, delivery),
      );
      this.hostInbox = { token, subscription };
    }
    return `${hostWritableInbox(transport.inbox, host)}.${this.hostInbox.token}`;
  }

  private receive(id: string, delivery: Delivery): void {
    const call = this.calls.get(id);
    if (call === undefined) return; // late or duplicate reply
    if (!call.expectMore) this.calls.delete(id);
    call.handler(delivery);
  }

  private scheduleSweep(deadlineAtMs: number): void {
    if (deadlineAtMs >= this.sweepAtMs || this.closed) return;
    this.sweepTimer?.cancel();
    const nowMs = this.ports.clock.monotonicMs();
    const delayMs = Math.max(SWEEP_MIN_MS, deadlineAtMs - nowMs);
    this.sweepAtMs = nowMs + delayMs;
    this.sweepTimer = this.ports.clock.after(delayMs, () => this.sweep());
  }

  private sweep(): void {
    this.sweepAtMs = Number.POSITIVE_INFINITY;
    const nowMs = this.ports.clock.monotonicMs();
    let nextMs = Number.POSITIVE_INFINITY;
    const late: OpenCall[] = [];
    for (const [id, call] of this.calls) {
      if (call.deadlineAtMs > nowMs) {
        nextMs = Math.min(nextMs, call.deadlineAtMs);
        continue;
      }
      this.calls.delete(id);
      late.push(call);
    }
    if (nextMs < Number.POSITIVE_INFINITY) this.scheduleSweep(nextMs);
    for (const call of late) call.handler(undefined);
  }
}

/** Never throws: a reply that cannot be decoded becomes an INTERNAL error. */
function decodeOutcome(delivery: Delivery | undefined, decodeReply: ReplyDecoder): Outcome {
  if (delivery === undefined) return { kind: 'timeout' };
  if (delivery.status === NO_RESPONDERS) return { kind: 'noResponder' };
  try {
    const { value } = decodeReply(delivery.payload);
    if (value.error === undefined) return { kind: 'reply', value };
    return { kind: 'error', error: MesozooError.fromBody(value.error as ErrorBody), value };
  } catch (cause) {
    return {
      kind: 'error',
      error: new MesozooError('INTERNAL', 'the reply cannot be decoded', { cause }),
    };
  }
}

export function randomToken(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

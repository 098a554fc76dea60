/**
 * The events of one subscription on their way over NATS, to the inbox that the framework named. They leave when
 * everything before them is decided.
 */
import { encode, type Form } from '../../../protocol/core/codec.ts';
import type { FrameworkEvent } from '../../../protocol/frameworks/framework-api.ts';
import type { Clock, Logger, Subscription, Transport } from '../../ports/actor.ts';
import { type EventStream, HEARTBEAT_SECONDS } from '../frameworks/event-stream.ts';

/** A framework that does not answer for so long is disconnected. */
const SILENCE_MAX_MS = 10_000;
const STEP_MAX_MS = 2_000;

export interface NatsStreamDeps {
  readonly clock: Clock;
  readonly transport: Transport;
  readonly log: Logger;
  readonly afterwards: (effect: () => void) => void;
  readonly id: string;
  readonly inbox: string;
  /** Where it answers heartbeats; without it in an inbox of ours. */
  readonly pulse?: string | undefined;
  readonly form: Form;
  /** Whether a silence is the framework's own: not while we are cut off. */
  readonly isHeard: () => boolean;
}

export class NatsStream implements EventStream {
  readonly id: string;
  private readonly deps: NatsStreamDeps;
  private readonly pulse: string;
  private readonly answers: Subscription;
  private sequence = 0;
  /** Number of the last call. */
  private called = 0;
  private heardAtMs: number;
  private beatAtMs: number;
  private tickedAtMs: number;
  private ended = false;

  constructor(deps: NatsStreamDeps) {
    this.deps = deps;
    this.id = deps.id;
    this.heardAtMs = deps.clock.monotonicMs();
    this.beatAtMs = this.heardAtMs;
    this.tickedAtMs = this.heardAtMs;
    this.pulse = deps.pulse ?? `${deps.transport.inbox}.framework-${deps.id}`;
    this.answers = deps.transport.subscribe(this.pulse, ({ status }) => {
      // NATS itself answers where nobody listens any more.
      if (status === undefined) this.heard();
    });
  }

  deliver(event: FrameworkEvent): void {
    this.deps.afterwards(() => this.publish(event));
  }

  heard(): void {
    this.heardAtMs = this.deps.clock.monotonicMs();
  }

  /** NATS keeps a connection's calls in order: what comes late is a repeat. */
  isRepeat(sequence: number | undefined): boolean {
    if (sequence === undefined) return false;
    if (sequence <= this.called) return true;
    this.called = sequence;
    return false;
  }

  tick(): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    const sinceMs = nowMs - this.tickedAtMs;
    this.tickedAtMs = nowMs;
    // While this process stood still or was cut off itself, the framework was not silent: it did not hear it.
    if (!this.deps.isHeard() || sinceMs > STEP_MAX_MS) this.heardAtMs += sinceMs;
    // A leader that may not lead any more must not keep its frameworks from the next one.
    if (this.deps.isHeard() && nowMs - this.beatAtMs >= HEARTBEAT_SECONDS * 1000) {
      this.beatAtMs = nowMs;
      this.publish({ type: 'HEARTBEAT' }, this.pulse);
    }
    return nowMs - this.heardAtMs <= SILENCE_MAX_MS;
  }

  end(): void {
    this.ended = true;
    this.answers.unsubscribe();
  }

  private publish(event: FrameworkEvent, reply?: string): void {
    if (this.ended) return;
    const { transport, inbox, form, log } = this.deps;
    const bytes = encode({ ...event, sequence: this.sequence + 1 }, form);
    if (bytes.length > transport.maxPayloadBytes) {
      log.error('event is larger than a message', { type: event.type, bytes: bytes.length });
      return;
    }
    this.sequence += 1;
    transport.publish(inbox, bytes, { reply });
  }
}

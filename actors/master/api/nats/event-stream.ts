/**
 * The event stream of a framework that subscribed over NATS. Events are published to the
 * framework's inbox once all earlier writes are committed.
 */

import type { Ports, Subscription } from '#actors/ports/actor.ts';
import { encode, type PayloadFormat } from '#protocol/core/codec.ts';
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';
import { type EventStream, HEARTBEAT_SECONDS } from '../../model/event-stream.ts';

/** A framework that answers no heartbeat for this long is disconnected. */
const HEARTBEAT_TIMEOUT_MS = 10_000;
const PAUSE_THRESHOLD_MS = 2_000;

export interface NatsEventStreamDeps extends Pick<Ports, 'clock' | 'log' | 'transport'> {
  readonly afterCommit: (effect: () => void) => void;
  readonly id: string;
  readonly inbox: string;
  /** The reply subject of heartbeats. Default: an inbox of the master. */
  readonly heartbeatSubject?: string | undefined;
  readonly format: PayloadFormat;
  /**
   * False while the master is cut off from the quorum; missed heartbeats then do not count against
   * the framework.
   */
  readonly isReachable: () => boolean;
}

export class NatsEventStream implements EventStream {
  readonly id: string;
  private readonly deps: NatsEventStreamDeps;
  private readonly heartbeatSubject: string;
  private readonly heartbeatReplies: Subscription;
  private sequence = 0;
  /** The sequence number of the last call. */
  private lastCallSequence = 0;
  private lastSeenMs: number;
  private lastHeartbeatMs: number;
  private tickedAtMs: number;
  private ended = false;

  constructor(deps: NatsEventStreamDeps) {
    this.deps = deps;
    this.id = deps.id;
    this.lastSeenMs = deps.clock.monotonicMs();
    this.lastHeartbeatMs = this.lastSeenMs;
    this.tickedAtMs = this.lastSeenMs;
    this.heartbeatSubject = deps.heartbeatSubject ?? `${deps.transport.inbox}.framework-${deps.id}`;
    this.heartbeatReplies = deps.transport.subscribe(this.heartbeatSubject, ({ status }) => {
      // A message with a status is NATS' "no responders" notice, not a reply of the framework.
      if (status === undefined) this.markAlive();
    });
  }

  deliver(event: FrameworkEvent): void {
    this.deps.afterCommit(() => this.publish(event));
  }

  markAlive(): void {
    this.lastSeenMs = this.deps.clock.monotonicMs();
  }

  /**
   * NATS preserves the order of a connection's calls, so a lower sequence number is a duplicate.
   */
  isDuplicate(sequence: number | undefined): boolean {
    if (sequence === undefined) return false;
    if (sequence <= this.lastCallSequence) return true;
    this.lastCallSequence = sequence;
    return false;
  }

  tick(): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    const sinceMs = nowMs - this.tickedAtMs;
    this.tickedAtMs = nowMs;
    // Time during which this master was paused or cut off does not count towards the framework's
    // timeout.
    if (!this.deps.isReachable() || sinceMs > PAUSE_THRESHOLD_MS) this.lastSeenMs += sinceMs;
    // A master that may have been deposed stops its heartbeats, so that frameworks move to the next
    // leader.
    if (this.deps.isReachable() && nowMs - this.lastHeartbeatMs >= HEARTBEAT_SECONDS * 1000) {
      this.lastHeartbeatMs = nowMs;
      this.publish({ type: 'HEARTBEAT' }, this.heartbeatSubject);
    }
    return nowMs - this.lastSeenMs <= HEARTBEAT_TIMEOUT_MS;
  }

  end(): void {
    this.ended = true;
    this.heartbeatReplies.unsubscribe();
  }

  private publish(event: FrameworkEvent, reply?: string): void {
    // The subscription may have ended while the event waited for its commit.
    if (this.ended) return;
    const { transport, inbox, format, log } = this.deps;
    const bytes = encode({ ...event, sequence: this.sequence + 1 }, format);
    if (bytes.length > transport.maxPayloadBytes) {
      log.error('framework event exceeds the maximum message size', {
        type: event.type,
        bytes: bytes.length,
      });
      return;
    }
    this.sequence += 1;
    transport.publish(inbox, bytes, { reply });
  }
}

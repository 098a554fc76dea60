/**
 * One scheduler subscription over HTTP. It lasts as long as its connection. Events are sent once
 * all earlier writes are committed.
 */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { Cause } from '#actors/master/model/causes.ts';
import type { EventStream } from '#actors/master/model/event-stream.ts';
import type { Framework } from '#actors/master/model/framework.ts';
import type { HttpReply } from '#actors/ports/actor.ts';
import { openRecords, type RecordStream } from '#actors/shared/http/record-stream.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';
import type { MediaType } from '#protocol/mesos/codec/codec.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { LeaderContext } from '../core/context.ts';
import { AcknowledgementBatcher } from './acknowledgements.ts';
import { HEARTBEAT_SECONDS, translateEvent } from './events.ts';

/**
 * Several client libraries deliver an event only when the next one begins, so a heartbeat follows
 * every event within this time.
 */
const FOLLOW_UP_MS = 200;
/**
 * Implicit reconciliation sends an update for every task at once, before even a fast client can
 * read any.
 */
const UNREAD_BYTES_PER_TASK = 2048;
const CALLS_WAITING_MAX = 1000;

export class SchedulerStream implements EventStream {
  readonly id: string;
  readonly usesMesosTiming = true;
  readonly acknowledgements: AcknowledgementBatcher;
  /** Set by `of`. It stays undefined in a stream whose subscription is refused before that. */
  framework!: Framework;
  private readonly context: LeaderContext;
  private readonly kernel: Kernel;
  private readonly reply: HttpReply;
  private readonly mediaType: MediaType;
  /** Opened with the first event, because a client that has the stream id may send calls. */
  private records: RecordStream<'scheduler.Event'> | undefined;
  /** Monotonic time. */
  private heartbeatDueMs = Number.POSITIVE_INFINITY;
  private readonly waiting: { readonly bytes: number; readonly execute: () => void }[] = [];

  constructor(context: LeaderContext, reply: HttpReply, mediaType: MediaType) {
    this.context = context;
    this.kernel = context.leadership.kernel;
    this.reply = reply;
    this.mediaType = mediaType;
    this.acknowledgements = new AcknowledgementBatcher(this.kernel.clock, (acknowledge) =>
      this.kernel.calls.apply(this.framework, { type: 'ACKNOWLEDGE', acknowledge }),
    );
    const hex = Buffer.from(this.kernel.random.bytes(15)).toString('hex');
    this.id = hex.replace(/^(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-a$4-');
  }

  of(framework: Framework): this {
    this.framework = framework;
    return this;
  }

  /** Sends an ERROR event instead of SUBSCRIBED, and ends the stream. */
  refuse(message: string): void {
    this.kernel.writes.afterCommit(() => this.send({ type: 'ERROR', error: { message } }));
    this.end();
  }

  /**
   * Runs a call now, or as soon as the framework's rate limit allows. Most clients ignore the
   * response, so rejecting the call would lose it. Returns false if too many calls are queued.
   */
  runThrottled(bytes: number, execute: () => void): boolean {
    const { waiting, kernel, framework } = this;
    if (waiting.length === 0 && kernel.rateLimiter.tryAcquire(framework)) {
      execute();
      return true;
    }
    const waitingBytes = waiting.reduce((sum, call) => sum + call.bytes, bytes);
    if (waiting.length >= CALLS_WAITING_MAX || waitingBytes > limits.httpBodyBytes) return false;
    waiting.push({ bytes, execute });
    return true;
  }

  deliver(event: FrameworkEvent, cause?: Cause): void {
    const translated = translateEvent(this.context, this.framework, event, cause);
    this.kernel.writes.afterCommit(() => this.send(translated));
  }

  markAlive(): void {
    // The HTTP connection already shows whether the framework is alive.
  }

  /** HTTP never duplicates a call. */
  isDuplicate(): boolean {
    return false;
  }

  tick(): boolean {
    const { waiting, kernel, framework } = this;
    // A master that may have been deposed stops its heartbeats, so that frameworks move to the next
    // leader.
    if (!kernel.leader.isReachable()) return true;
    if (kernel.clock.monotonicMs() >= this.heartbeatDueMs) this.send({ type: 'HEARTBEAT' });
    while (waiting.length > 0 && kernel.rateLimiter.tryAcquire(framework))
      waiting.shift()!.execute();
    return true;
  }

  end(): void {
    this.acknowledgements.flush();
    this.kernel.writes.afterCommit(() => {
      // The subscription has ended before its first event, and its request still needs a response.
      if (this.records === undefined)
        this.send({ type: 'ERROR', error: { message: 'Framework has been removed' } });
      this.records!.end();
      // Each queued call now finds the subscription ended, and responds with an error.
      for (const { execute } of this.waiting.splice(0)) execute();
    });
  }

  private send(event: Mesos<'scheduler.Event'>): void {
    const { frameworks, clock } = this.kernel;
    this.records ??= openRecords(this.reply, {
      name: 'scheduler.Event',
      mediaType: this.mediaType,
      headers: { 'Mesos-Stream-Id': this.id },
      waitingBytesMax: () =>
        limits.mesosUnreadBytes + UNREAD_BYTES_PER_TASK * (this.framework?.launches.size ?? 0),
      gone: () => this.framework?.stream === this && frameworks.disconnect(this.framework),
    });
    this.records.send(event);
    if (event.update) this.acknowledgements.onUpdateSent(event.update.status);
    if (event.type === 'HEARTBEAT') this.framework.activity.events.add(event.type);
    const nowMs = clock.monotonicMs();
    if (event.type === 'HEARTBEAT') this.heartbeatDueMs = nowMs + HEARTBEAT_SECONDS * 1000;
    else if (event.type === 'SUBSCRIBED' || event.type === 'OFFERS')
      this.send({ type: 'HEARTBEAT' });
    else this.heartbeatDueMs = Math.min(this.heartbeatDueMs, nowMs + FOLLOW_UP_MS);
  }
}

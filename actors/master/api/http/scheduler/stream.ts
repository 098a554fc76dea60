/** One subscription over HTTP: its events leave when everything before them is decided, and it lasts as long as its connection. */

import { limits } from '../../../../../protocol/core/limits.ts';
import type { FrameworkEvent } from '../../../../../protocol/frameworks/framework-api.ts';
import type { MediaType } from '../../../../../protocol/mesos/codec/codec.ts';
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import type { HttpReply } from '../../../../ports/actor.ts';
import { openRecords, type RecordStream } from '../../../../shared/http/records.ts';
import type { Cause } from '../../../frameworks/causes.ts';
import type { EventStream } from '../../../frameworks/event-stream.ts';
import type { Framework } from '../../../frameworks/framework.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import type { LeaderContext } from '../contract.ts';
import { Acknowledgements } from './acknowledgements.ts';
import { HEARTBEAT_SECONDS, translateEvent } from './events.ts';

/** Several clients read an event only when the next one begins: so soon after any other one comes a heartbeat. */
const FOLLOW_UP_MS = 200;
/** A reconciliation tells of all tasks at once, before the quickest reader can have read any. */
const UNREAD_BYTES_PER_TASK = 2048;
const CALLS_WAITING_MAX = 1000;

export class SchedulerStream implements EventStream {
  readonly id: string;
  readonly isPatient = true;
  readonly acknowledgements: Acknowledgements;
  framework!: Framework;
  private readonly context: LeaderContext;
  private readonly kernel: Kernel;
  private readonly reply: HttpReply;
  private readonly mediaType: MediaType;
  /** From the first event on: who has the id of the stream may call. */
  private records: RecordStream<'scheduler.Event'> | undefined;
  /** Monotonic. */
  private beatDueMs = Number.POSITIVE_INFINITY;
  private readonly waiting: { readonly bytes: number; readonly carryOut: () => void }[] = [];

  constructor(context: LeaderContext, reply: HttpReply, mediaType: MediaType) {
    this.context = context;
    this.kernel = context.term.kernel;
    this.reply = reply;
    this.mediaType = mediaType;
    this.acknowledgements = new Acknowledgements(this.kernel.clock, (acknowledge) => {
      if (!this.kernel.ended)
        this.kernel.calls.change(this.framework, { type: 'ACKNOWLEDGE', acknowledge });
    });
    const hex = Buffer.from(this.kernel.random.bytes(15)).toString('hex');
    this.id = hex.replace(/^(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-a$4-');
  }

  of(framework: Framework): this {
    this.framework = framework;
    return this;
  }

  /** In place of a subscription. */
  refuse(message: string): void {
    this.kernel.writes.afterwards(() => this.send({ type: 'ERROR', error: { message } }));
    this.end();
  }

  /**
   * At once, or when the framework's budget allows: most clients never look at an answer, so a refusal would lose the call.
   * False: too many wait.
   */
  inTurn(bytes: number, carryOut: () => void): boolean {
    const { waiting, kernel, framework } = this;
    if (waiting.length === 0 && kernel.budgets.take(framework)) {
      carryOut();
      return true;
    }
    const waitingBytes = waiting.reduce((sum, call) => sum + call.bytes, bytes);
    if (waiting.length >= CALLS_WAITING_MAX || waitingBytes > limits.httpBodyBytes) return false;
    waiting.push({ bytes, carryOut });
    return true;
  }

  deliver(event: FrameworkEvent, cause?: Cause): void {
    const translated = translateEvent(this.context, this.framework, event, cause);
    this.kernel.writes.afterwards(() => this.send(translated));
  }

  heard(): void {
    // The connection says whether it is there.
  }

  /** HTTP repeats nothing. */
  isRepeat(): boolean {
    return false;
  }

  tick(): boolean {
    const { waiting, kernel, framework } = this;
    // A leader that may not lead any more must not keep its frameworks from the next one.
    if (!kernel.isHeard()) return true;
    if (kernel.clock.monotonicMs() >= this.beatDueMs) this.send({ type: 'HEARTBEAT' });
    while (waiting.length > 0 && kernel.budgets.take(framework)) waiting.shift()!.carryOut();
    return true;
  }

  end(): void {
    this.acknowledgements.handOn();
    this.kernel.writes.afterwards(() => {
      if (this.records === undefined)
        this.send({ type: 'ERROR', error: { message: 'Framework has been removed' } });
      this.records!.end();
      // Each finds that it comes too late, and says so.
      for (const { carryOut } of this.waiting.splice(0)) carryOut();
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
    if (event.update) this.acknowledgements.told(event.update.status);
    if (event.type === 'HEARTBEAT') this.framework.activity.events.add(event.type);
    const nowMs = clock.monotonicMs();
    if (event.type === 'HEARTBEAT') this.beatDueMs = nowMs + HEARTBEAT_SECONDS * 1000;
    else if (event.type === 'SUBSCRIBED' || event.type === 'OFFERS')
      this.send({ type: 'HEARTBEAT' });
    else this.beatDueMs = Math.min(this.beatDueMs, nowMs + FOLLOW_UP_MS);
  }
}

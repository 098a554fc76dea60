/**
 * The frames of one connection that are read but not yet dispatched. They wait for a barrier, a
 * read index, the scheduler, or room for their replies.
 *
 * A barrier is a request that blocks all later ones until it is answered, such as `sync`. A read
 * index is the leader's confirmation of how much of the log this coord must have applied, which a
 * read needs with `linearizableReads`. The scheduler postpones requests while the tree is locked,
 * or when the time of the turn (one batch of inputs) is used up.
 */
import Denque from 'denque';
import { costsUs } from '#actors/coord/znodes/model/steps.ts';
import type { JuteReader } from '../wire/jute.ts';
import { opcodes } from '../wire/opcodes.ts';
import type { ClientConnection } from './connection.ts';
import { HEADER_BYTES } from './queued-request.ts';

/** Behind a barrier, the connection stops reading at this size. */
const BYTES_MAX = 4 * 1024 * 1024;

export interface FrameConsumer {
  readonly mayDispatch: boolean;
  dispatch(frame: JuteReader): void;
}

export class PendingFrames {
  /** True while the frame being dispatched is covered by a completed read index. */
  isConfirmed = false;
  isWaitingForScheduler = false;
  private readonly connection: ClientConnection;
  private readonly consumer: FrameConsumer;
  private readonly frames = new Denque<JuteReader>();
  private bytes = 0;
  /** True while a barrier or a read index is pending. */
  private isBlocked = false;
  private isAdvancing = false;
  /**
   * How many of the waiting frames the last read index covers. It covers those that had arrived
   * when its request was sent, so the number is unknown while that request is `unsent`.
   */
  private confirmedCount: number | 'unsent' = 0;

  constructor(connection: ClientConnection, consumer: FrameConsumer) {
    this.connection = connection;
    this.consumer = consumer;
  }

  get length(): number {
    return this.frames.length;
  }

  /**
   * Whether the connection should stop reading. It normally does as soon as one frame waits. While
   * we are blocked, it reads on up to `BYTES_MAX`: one read index covers all frames that arrive in
   * its turn, whereas reading them one by one would cost a round trip to the leader for each.
   */
  get isFull(): boolean {
    return this.isBlocked ? this.bytes >= BYTES_MAX : !this.frames.isEmpty();
  }

  /** Must be called in order of arrival. */
  receive(frame: JuteReader): void {
    const mayStart = !this.isBlocked && this.frames.isEmpty() && this.consumer.mayDispatch;
    if (mayStart && this.connection.options.quorum.scheduler.isAvailable) {
      this.dispatch(frame);
      return;
    }
    this.bytes += frame.remaining;
    this.frames.push(frame);
    this.advance();
  }

  block(): void {
    this.isBlocked = true;
  }

  unblock(): void {
    this.isBlocked = false;
    this.advance();
  }

  /**
   * Takes back a linearizable read whose header was read, and blocks until its read index is
   * applied. The same read index serves all reads that arrive in this turn.
   */
  awaitReadIndex(frame: JuteReader): void {
    this.block();
    frame.unread(HEADER_BYTES);
    this.bytes += frame.remaining;
    this.frames.unshift(frame);
    this.confirmedCount = 'unsent';
    this.connection.markDirty();
    this.connection.options.quorum.readIndex(() => {
      // A leader without peers confirms before our `endTurn`. We then count only this read.
      if (this.confirmedCount === 'unsent') this.confirmedCount = 1;
      this.unblock();
    });
  }

  /** The read index request is sent at the end of the turn, and covers all frames received by then. */
  endTurn(): void {
    if (this.confirmedCount === 'unsent') this.confirmedCount = this.frames.length;
  }

  clear(): void {
    this.frames.clear();
    this.bytes = 0;
  }

  /** Dispatches as many frames as it may, and sees to it that it is called again for the rest. */
  advance(): void {
    // Dispatching a frame can end a barrier at once, which calls us again. The running loop
    // continues.
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    while (this.connection.state === 'open' && !this.isBlocked && this.mayDispatchFirst()) {
      const frame = this.frames.shift()!;
      this.bytes -= frame.remaining;
      const count = this.confirmedCount === 'unsent' ? 0 : this.confirmedCount;
      this.isConfirmed = count > 0;
      if (this.isConfirmed) this.confirmedCount = count - 1;
      this.connection.closeOnError(() => this.dispatch(frame));
      this.isConfirmed = false;
    }
    this.isAdvancing = false;
  }

  private dispatch(frame: JuteReader): void {
    const { scheduler } = this.connection.options.quorum;
    const costUs = costsUs.request + frame.remaining * costsUs.byte;
    this.consumer.dispatch(frame);
    scheduler.spend(costUs);
  }

  private mayDispatchFirst(): boolean {
    const { connection } = this;
    const { scheduler } = connection.options.quorum;
    const frame = this.frames.peekFront();
    if (frame === undefined || this.isWaitingForScheduler) return false;
    // Nothing calls us when these conditions change, so we ask for a flush, which tries again.
    if (!this.consumer.mayDispatch || !connection.mayAnswer()) {
      connection.markDirty();
      return false;
    }
    // A ping need not wait for the scheduler: it reads no znode, and a late reply would make its
    // client disconnect.
    if (scheduler.isAvailable || isPing(frame)) return true;
    this.isWaitingForScheduler = true;
    scheduler.whenAvailable(() => {
      this.isWaitingForScheduler = false;
      connection.resumeAfterWait();
    });
    return false;
  }
}

function isPing(frame: JuteReader): boolean {
  if (frame.remaining !== HEADER_BYTES) return false;
  frame.int();
  const type = frame.int();
  frame.unread(HEADER_BYTES);
  return type === opcodes.ping;
}

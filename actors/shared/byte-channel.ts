/**
 * One end of a reliable byte stream over NATS (protocol/agents/attachment.ts): a sliding window
 * with cumulative acknowledgements and go-back-N retransmission. It connects a local pipe to the
 * peer and delivers each byte once and in order, although messages may be lost or duplicated. At
 * most one window is buffered per direction; beyond that the pipe is paused and the peer waits.
 */
import {
  CHANNEL_MESSAGE_BYTES,
  CHANNEL_WINDOW_BYTES,
  type ChannelMessage,
  type ChannelMessages,
} from '#protocol/agents/attachment.ts';
import { assert } from '#protocol/core/errors.ts';
import type { Pipe, PipeHandlers } from '../ports/processes.ts';
import { ByteBlocks } from './byte-blocks.ts';

export interface ByteChannelOptions {
  readonly channel: number;
  /** The direction of the data, seen from this end. */
  readonly direction: 'both' | 'in' | 'out';
  /**
   * If true, our bytes are appended to what earlier senders have sent. Otherwise the bytes that the
   * peer already has are skipped. It is set for input to a terminal, and by a client that attaches
   * to a running task.
   */
  readonly joins?: boolean;
  /** Without `joins`: the peer's offset of our first byte. */
  readonly firstOffset?: number;
  readonly sendMessage: (message: ChannelMessage) => void;
  /** Called once, when both ends have received everything or one end has gone. */
  readonly onClose: () => void;
}

/** Ticks without progress after which the unacknowledged bytes are retransmitted. */
const RETRANSMIT_AFTER_TICKS = 2;
/** With less in flight, data is sent at once, as keystrokes and short requests must be. */
const BUSY_FROM_BYTES = 32 * 1024;

export class ByteChannel {
  /** Must be set right after `handlers` were passed to the pipe. */
  pipe: Pipe | undefined;
  readonly handlers: PipeHandlers;
  private readonly options: ByteChannelOptions;
  private isClosed = false;
  private pipeIsClosed = false;

  // `acknowledged`, `sent` and `sendableUpTo` count from our first byte, as `buffer` does. Whatever
  // the peer sends, acknowledged <= sent <= buffer.end, and `buffer` has every byte from
  // `acknowledged` on. `sent` may exceed `sendableUpTo`, because the peer's window can shrink.
  private readonly buffer = new ByteBlocks();
  /** The peer's offset of our first byte. Known from its first acknowledgement. */
  private base: number | undefined;
  private acknowledged = 0;
  private sent = 0;
  private sendableUpTo = 0;
  private hasEnded = false;
  /** Implies `hasEnded`, and sent === buffer.end. */
  private endIsSent = false;
  private isPaused = false;
  private ticksWithoutProgress = 0;
  private allSent: boolean;

  /** The offset of the next byte for the pipe. May be set together with `pipe`. */
  received = 0;
  private allReceived: boolean;
  private sentWindow = 0;

  constructor(options: ByteChannelOptions) {
    this.options = options;
    this.allSent = options.direction === 'in';
    this.allReceived = options.direction === 'out';
    this.handlers = {
      data: (bytes) => this.onPipeData(bytes),
      ended: () => {
        this.hasEnded = true;
        this.flush();
      },
      // With a wider window the peer is not waiting, and its next data gets an acknowledgement.
      drained: () => void (this.sentWindow < CHANNEL_WINDOW_BYTES / 2 && this.sendAck()),
      closed: () => this.pipeClosed(),
    };
  }

  receive(message: ChannelMessage): void {
    if (this.isClosed) return;
    if (message.type === 'data') this.onData(message);
    else if (message.type === 'ack') this.onAck(message);
    else this.onGone();
  }

  /** Called once a second. Repeats the acknowledgement and retransmits what may have been lost. */
  tick(): void {
    if (this.isClosed) return;
    this.sendAck();
    const isInFlight = this.sent > this.acknowledged || this.endIsSent;
    if (this.base === undefined || this.allSent || !isInFlight) return;
    if (++this.ticksWithoutProgress < RETRANSMIT_AFTER_TICKS) return;
    this.ticksWithoutProgress = 0;
    this.sent = this.acknowledged;
    this.endIsSent = false;
    this.flush();
  }

  /**
   * Sends the received offset and the free window. The peer does not send before the first
   * acknowledgement.
   */
  sendAck(): void {
    if (this.isClosed || this.options.direction === 'out') return;
    const { channel, sendMessage } = this.options;
    const window = Math.max(0, CHANNEL_WINDOW_BYTES - (this.pipe?.waitingBytes ?? 0));
    this.sentWindow = window;
    // The end of the stream counts as one more byte, so that it is acknowledged too.
    sendMessage({ type: 'ack', channel, upTo: this.received + (this.allReceived ? 1 : 0), window });
  }

  /** Aborts the channel and notifies the peer. */
  destroy(): void {
    this.end(true);
  }

  // ── Sending ───────────────────────────────────────────────────────────────────────────────────────────────

  private onPipeData(bytes: Uint8Array): void {
    // As in TCP, a connection that sends to a peer that has gone is reset.
    if (this.isClosed && this.options.direction === 'both') this.pipe?.destroy();
    if (this.isClosed) return;
    this.buffer.push(bytes);
    this.flush();
    if (this.isPaused || this.buffer.end - this.acknowledged < CHANNEL_WINDOW_BYTES) return;
    this.isPaused = true;
    this.pipe?.pause();
  }

  private flush(): void {
    if (this.base === undefined || this.isClosed || this.endIsSent) return;
    const upTo = Math.min(this.buffer.end, this.sendableUpTo);
    while (this.sent < upTo) {
      // A message costs NATS and both ends more than its bytes. So a busy channel waits for a full
      // one, or for the acknowledgement that is on its way.
      const isBusy = !this.hasEnded && this.sent - this.acknowledged >= BUSY_FROM_BYTES;
      if (isBusy && upTo - this.sent < CHANNEL_MESSAGE_BYTES) return;
      this.send(this.buffer.read(this.sent, Math.min(upTo, this.sent + CHANNEL_MESSAGE_BYTES)));
    }
    if (this.hasEnded && !this.endIsSent && this.sent === this.buffer.end)
      this.send(new Uint8Array(0));
  }

  private send(data: Uint8Array): void {
    const offset = this.base! + this.sent;
    this.sent += data.length;
    assert(this.acknowledged <= this.sent && this.sent <= this.buffer.end, 'sent is out of range');
    this.endIsSent = this.hasEnded && this.sent === this.buffer.end;
    const { channel, sendMessage } = this.options;
    sendMessage({ type: 'data', channel, offset, data, end: this.endIsSent });
  }

  private onAck({ upTo, window }: ChannelMessages['ack']): void {
    this.base ??= this.options.joins === true ? upTo : (this.options.firstOffset ?? 0);
    const arrived = upTo - this.base;
    // A stale acknowledgement that a newer one has overtaken.
    if (arrived < this.acknowledged) return;
    if (arrived > this.acknowledged) this.ticksWithoutProgress = 0;
    this.acknowledged = Math.min(arrived, this.buffer.end);
    this.sent = Math.max(this.sent, this.acknowledged);
    this.buffer.drop(this.acknowledged);
    this.sendableUpTo = arrived + window;
    // The peer has acknowledged one byte more than we have, which is the end of the stream.
    if (this.hasEnded && arrived > this.buffer.end) {
      this.allSent = true;
      this.endWhenDone();
      return;
    }
    this.flush();
    // The pipe resumes only at half the window, or it would pause again after each acknowledgement.
    if (!this.isPaused || this.buffer.end - this.acknowledged > CHANNEL_WINDOW_BYTES / 2) return;
    this.isPaused = false;
    this.pipe?.resume();
  }

  // ── Receiving ─────────────────────────────────────────────────────────────────────────────────────────────

  private onData({ offset, data, end }: ChannelMessages['data']): void {
    // Data after a gap is dropped; the peer retransmits it.
    if (offset <= this.received && !this.allReceived) {
      const fresh = data.subarray(this.received - offset);
      this.received += fresh.length;
      // Nobody can take these bytes, and we have nothing left to deliver. We abort, so that the
      // peer stops sending.
      if (fresh.length > 0 && this.pipeIsClosed && this.allSent) {
        this.end(true);
        return;
      }
      // A pipe that closed after its last output takes no more input, but that output is still
      // being sent.
      if (fresh.length > 0 && !this.pipeIsClosed) this.pipe?.write(fresh);
      if (end && offset + data.length === this.received) {
        this.allReceived = true;
        this.pipe?.end();
      }
    }
    this.sendAck();
    this.endWhenDone();
  }

  // ── Closing ───────────────────────────────────────────────────────────────────────────────────────────────

  private onGone(): void {
    // If everything was received, the pipe may still be flushing it and is not destroyed.
    this.end(false, !this.allReceived);
    // A paused writer would never learn that nobody reads.
    if (this.isPaused && this.options.direction === 'both') this.pipe?.resume();
  }

  private pipeClosed(): void {
    this.pipeIsClosed = true;
    // If the pipe reached EOF first, its buffered output is still delivered.
    if (this.options.direction === 'in' ? !this.allReceived : !this.hasEnded) this.end(true);
  }

  private endWhenDone(): void {
    if (this.allSent && this.allReceived) this.end(false, false);
  }

  private end(notifiesPeer: boolean, destroy = true): void {
    if (this.isClosed) return;
    this.isClosed = true;
    const { channel, sendMessage, onClose } = this.options;
    if (notifiesPeer) sendMessage({ type: 'gone', channel });
    if (destroy) this.pipe?.destroy();
    onClose();
  }
}

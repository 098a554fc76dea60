/**
 * One end of a channel (protocol/agents/attachment.ts): what its pipe gives goes to the other end, what comes from there goes
 * into the pipe, each byte once and in order over a transport that may lose and repeat. At most a window of bytes is
 * kept in either direction: beyond it the pipe is paused, and the other end waits.
 */
import {
  CHANNEL_WINDOW_BYTES,
  type ChannelMessage,
  type ChannelMessages,
} from '../../protocol/agents/attachment.ts';
import type { Pipe, PipeHandlers } from '../ports/processes.ts';
import { ByteBlocks } from './byte-blocks.ts';

export interface ByteChannelOptions {
  readonly channel: number;
  /** Which way bytes go, seen from here. */
  readonly direction: 'both' | 'in' | 'out';
  /** Ours begin behind what others have sent before; else the other end has them already, and they are left out. */
  readonly joins?: boolean;
  readonly say: (message: ChannelMessage) => void;
  /** Called once: all has arrived at both ends, or one of them is gone. */
  readonly over: () => void;
}

/** Looks without progress until what is under way is taken for lost. */
const LOOKS_PATIENCE = 2;

export class ByteChannel {
  /** Set it right after the handlers were given to it. */
  pipe: Pipe | undefined;
  readonly handlers: PipeHandlers;
  private readonly options: ByteChannelOptions;
  private isOver = false;
  private pipeIsClosed = false;

  private readonly waiting = new ByteBlocks();
  /** Offset at the other end where ours begin; known from its first word. */
  private base: number | undefined;
  private acknowledged = 0;
  private sent = 0;
  private sendableUpTo = 0;
  private hasEnded = false;
  private endIsSent = false;
  private isPaused = false;
  private looksWithoutProgress = 0;
  private allSent: boolean;

  private received = 0;
  private allReceived: boolean;

  constructor(options: ByteChannelOptions) {
    this.options = options;
    this.allSent = options.direction === 'in';
    this.allReceived = options.direction === 'out';
    this.handlers = {
      data: (bytes) => this.give(bytes),
      ended: () => {
        this.hasEnded = true;
        this.flow();
      },
      drained: () => this.tell(),
      closed: () => this.pipeClosed(),
    };
  }

  receive(message: ChannelMessage): void {
    if (this.isOver) return;
    if (message.type === 'data') this.take(message);
    else if (message.type === 'taken') this.taken(message);
    // What has all arrived may still be on its way through the pipe.
    else this.end(false, !this.allReceived);
  }

  /** Once a second: says again what may have been lost. */
  look(): void {
    if (this.isOver) return;
    this.tell();
    const isUnderWay = this.sent > this.acknowledged || this.endIsSent;
    if (this.base === undefined || this.allSent || !isUnderWay) return;
    if (++this.looksWithoutProgress < LOOKS_PATIENCE) return;
    this.looksWithoutProgress = 0;
    this.sent = this.acknowledged;
    this.endIsSent = false;
    this.flow();
  }

  /** What has arrived, and how much more may come: the other end waits for the first such word. */
  tell(): void {
    if (this.isOver || this.options.direction === 'out') return;
    const { channel, say } = this.options;
    const room = Math.max(0, CHANNEL_WINDOW_BYTES - (this.pipe?.waitingBytes ?? 0));
    say({ type: 'taken', channel, upTo: this.received + (this.allReceived ? 1 : 0), room });
  }

  /** Nothing more is wanted: the other end is told. */
  destroy(): void {
    this.end(true);
  }

  // ── Out of the pipe ───────────────────────────────────────────────────────────────────────────────────────

  private give(bytes: Uint8Array): void {
    if (this.isOver) return;
    this.waiting.push(bytes);
    this.flow();
    if (this.isPaused || this.waiting.end - this.acknowledged < CHANNEL_WINDOW_BYTES) return;
    this.isPaused = true;
    this.pipe?.pause();
  }

  private flow(): void {
    if (this.base === undefined || this.isOver || this.endIsSent) return;
    while (this.sent < Math.min(this.waiting.end, this.sendableUpTo))
      this.send(this.waiting.read(this.sent).subarray(0, this.sendableUpTo - this.sent));
    if (this.hasEnded && !this.endIsSent && this.sent === this.waiting.end)
      this.send(new Uint8Array(0));
  }

  private send(data: Uint8Array): void {
    const offset = this.base! + this.sent;
    this.sent += data.length;
    this.endIsSent = this.hasEnded && this.sent === this.waiting.end;
    const { channel, say } = this.options;
    say({ type: 'data', channel, offset, data, end: this.endIsSent });
  }

  private taken({ upTo, room }: ChannelMessages['taken']): void {
    this.base ??= this.options.joins === true ? upTo : 0;
    const arrived = upTo - this.base;
    // Said before another one that has overtaken it.
    if (arrived < this.acknowledged) return;
    if (arrived > this.acknowledged) this.looksWithoutProgress = 0;
    this.acknowledged = Math.min(arrived, this.waiting.end);
    this.sent = Math.max(this.sent, this.acknowledged);
    this.waiting.drop(this.acknowledged);
    this.sendableUpTo = arrived + room;
    if (this.hasEnded && arrived > this.waiting.end) {
      this.allSent = true;
      this.endWhenDone();
      return;
    }
    this.flow();
    if (!this.isPaused || this.waiting.end - this.acknowledged > CHANNEL_WINDOW_BYTES / 2) return;
    this.isPaused = false;
    this.pipe?.resume();
  }

  // ── Into the pipe ─────────────────────────────────────────────────────────────────────────────────────────

  private take({ offset, data, end }: ChannelMessages['data']): void {
    // Behind a gap: it comes again.
    if (offset <= this.received && !this.allReceived) {
      const fresh = data.subarray(this.received - offset);
      this.received += fresh.length;
      if (fresh.length > 0 && this.pipeIsClosed && this.allSent) {
        this.end(true);
        return;
      }
      // A pipe that has closed itself after its last word reads no more; that word is still on its way.
      if (fresh.length > 0 && !this.pipeIsClosed) this.pipe?.write(fresh);
      if (end && offset + data.length === this.received) {
        this.allReceived = true;
        this.pipe?.end();
      }
    }
    this.tell();
    this.endWhenDone();
  }

  // ── The end ───────────────────────────────────────────────────────────────────────────────────────────────

  private pipeClosed(): void {
    this.pipeIsClosed = true;
    // What it has said to its end is still delivered.
    if (this.options.direction === 'in' ? !this.allReceived : !this.hasEnded) this.end(true);
  }

  private endWhenDone(): void {
    if (this.allSent && this.allReceived) this.end(false, false);
  }

  private end(tell: boolean, destroy = true): void {
    if (this.isOver) return;
    this.isOver = true;
    const { channel, say, over } = this.options;
    if (tell) say({ type: 'gone', channel });
    if (destroy) this.pipe?.destroy();
    over();
  }
}

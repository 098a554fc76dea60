/**
 * The outgoing event queue of one WebSocket client, with batching and backpressure. If the client
 * is too slow, the oldest events are dropped and it is sent their count.
 */
import type { WebSocket } from 'ws';

export interface FeedLimits {
  readonly events: number;
  readonly bytes: number;
}
/** Larger than the replay buffers, which every new client receives first. */
export const feedLimits: FeedLimits = { events: 160_000, bytes: 96 * 1024 * 1024 };

const BATCH_MS = 30;
const MESSAGE_BYTES = 512 * 1024;
/** Sending pauses while the socket buffers more than this. */
const BUFFERED_BYTES_MAX = 4 * 1024 * 1024;

/** Whether a message carries an array of events or a single event. */
export type Framing = 'array' | 'single';

export class Feed {
  private readonly socket: WebSocket;
  private readonly framing: Framing;
  private readonly limits: FeedLimits;
  private queue: string[] = [];
  private next = 0;
  private bytes = 0;
  private dropped = 0;
  private timer: NodeJS.Timeout | undefined;

  constructor(socket: WebSocket, framing: Framing = 'array', limits: FeedLimits = feedLimits) {
    this.socket = socket;
    this.framing = framing;
    this.limits = limits;
  }

  /** Sends a message ahead of the queue. */
  sendNow(message: object): void {
    this.socket.send(JSON.stringify(message));
  }

  add(text: string): void {
    this.queue.push(text);
    this.bytes += text.length;
    while (this.queue.length - this.next > this.limits.events || this.bytes > this.limits.bytes) {
      this.dequeue();
      this.dropped += 1;
    }
    this.timer ??= setTimeout(() => this.send(), BATCH_MS);
  }

  end(): void {
    clearTimeout(this.timer);
  }

  private send(): void {
    this.timer = undefined;
    const { socket } = this;
    if (socket.readyState !== socket.OPEN) return;
    if (this.dropped > 0 && socket.bufferedAmount < BUFFERED_BYTES_MAX) {
      if (this.framing === 'array') this.sendNow({ dropped: this.dropped });
      this.dropped = 0;
    }
    while (this.next < this.queue.length && socket.bufferedAmount < BUFFERED_BYTES_MAX)
      if (this.framing === 'single') socket.send(this.dequeue());
      else socket.send(`[${this.dequeueBatch().join(',')}]`);
    if (this.next < this.queue.length) this.timer = setTimeout(() => this.send(), BATCH_MS);
  }

  private dequeueBatch(): string[] {
    const texts: string[] = [];
    for (let bytes = 0; bytes < MESSAGE_BYTES && this.next < this.queue.length;) {
      const text = this.dequeue();
      bytes += text.length;
      texts.push(text);
    }
    return texts;
  }

  private dequeue(): string {
    const text = this.queue[this.next]!;
    this.next += 1;
    this.bytes -= text.length;
    if (this.next > this.queue.length / 2) {
      this.queue = this.queue.slice(this.next);
      this.next = 0;
    }
    return text;
  }
}

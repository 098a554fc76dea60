/** Fake ports for agent tests: a manual clock, storage with crash injection, and a transport. */

import { MesozooError } from '../../../protocol/core/errors.ts';
import { createInMemoryAtomicFile } from '../../core/in-memory-atomic-file.ts';
import type { AtomicFileWriter, Clock, Delivery, Storage, Transport } from '../../ports/actor.ts';
import { createSubscription } from '../../testing/subscription.ts';

export class FakeClock implements Clock {
  nowMs = 1_000_000;
  wallOffsetMs = 1_700_000_000_000;
  private events: { atMs: number; order: number; run: () => void }[] = [];
  private order = 0;

  monotonicMs(): number {
    return this.nowMs;
  }

  wallMs(): number {
    return this.wallOffsetMs + this.nowMs;
  }

  after(delayMs: number, run: () => void) {
    const event = { atMs: this.nowMs + Math.max(0, delayMs), order: this.order++, run };
    this.events.push(event);
    return {
      cancel: () => {
        this.events = this.events.filter((other) => other !== event);
      },
    };
  }

  soon(run: () => void): void {
    this.after(0, run);
  }

  /** Runs everything that is due within the time, in order. */
  advance(ms: number): void {
    const untilMs = this.nowMs + ms;
    for (;;) {
      const next = this.events
        .filter((event) => event.atMs <= untilMs)
        .sort((a, b) => a.atMs - b.atMs || a.order - b.order)[0];
      if (next === undefined) break;
      this.events = this.events.filter((event) => event !== next);
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.run();
    }
    this.nowMs = untilMs;
  }

  /** Drops all timers, as when the process dies. */
  clear(): void {
    this.events = [];
  }
}

/** Applies operations in order, one millisecond after the call. */
export class FakeStorage implements Storage {
  readonly files = new Map<string, Uint8Array>();
  /** Operations that have reached the disk. */
  done = 0;
  /** Crashes at this operation: it is durable, but its callback is not called. */
  crashAt = Number.POSITIVE_INFINITY;
  crashed: () => void = () => undefined;
  /** The size of the last durable operation if it was an append, otherwise 0. */
  lastAppendBytes = 0;
  private readonly clock: FakeClock;

  constructor(clock: FakeClock) {
    this.clock = clock;
  }

  list() {
    return [...this.files].map(([name, content]) => ({ name, bytes: content.length }));
  }

  read(name: string, offset = 0, length?: number): Uint8Array {
    const content = this.files.get(name);
    if (content === undefined) throw new MesozooError('DISK_FAILED', `no file ${name}`);
    return content.slice(offset, length === undefined ? undefined : offset + length);
  }

  append(name: string, pieces: readonly Uint8Array[], saved: () => void): void {
    this.operate(() => {
      this.put(name, this.files.get(name)?.length ?? 0, pieces);
      this.lastAppendBytes = pieces.reduce((sum, piece) => sum + piece.length, 0);
    }, saved);
  }

  write(name: string, at: number, pieces: readonly Uint8Array[], saved: () => void): void {
    this.operate(() => this.put(name, at, pieces), saved);
  }

  replace(name: string, content: Uint8Array, saved: () => void): void {
    this.operate(() => this.files.set(name, content.slice()), saved);
  }

  createAtomic(name: string): AtomicFileWriter {
    return createInMemoryAtomicFile(this, name, (taken) => this.clock.after(0, taken));
  }

  truncate(name: string, bytes: number): void {
    this.files.set(name, this.read(name, 0, bytes));
  }

  remove(name: string, saved: () => void): void {
    this.operate(() => this.files.delete(name), saved);
  }

  rename(from: string, to: string, saved: () => void): void {
    this.operate(() => {
      this.files.set(to, this.read(from));
      this.files.delete(from);
    }, saved);
  }

  private put(name: string, at: number, pieces: readonly Uint8Array[]): void {
    const old = this.files.get(name) ?? new Uint8Array(0);
    const added = Buffer.concat(pieces);
    const rest = old.subarray(at + added.length);
    this.files.set(name, Buffer.concat([old.subarray(0, at), added, rest]));
  }

  private operate(change: () => void, saved: () => void): void {
    this.clock.after(1, () => {
      this.lastAppendBytes = 0;
      change();
      this.done++;
      if (this.done === this.crashAt) this.crashed();
      else saved();
    });
  }
}

/** Delivers messages asynchronously, to the subscriber at the time of delivery. */
export class FakeTransport implements Transport {
  readonly inbox = '_MZ_INBOX.agent.test';
  maxPayloadBytes = 1024 * 1024;
  published: (subject: string, payload: Uint8Array) => void = () => undefined;
  private handlers = new Map<string, (delivery: Delivery) => void>();
  private readonly clock: FakeClock;

  constructor(clock: FakeClock) {
    this.clock = clock;
  }

  publish(subject: string, payload: Uint8Array): void {
    if (payload.length > this.maxPayloadBytes) throw new MesozooError('PAYLOAD_TOO_LARGE');
    this.clock.soon(() => this.published(subject, payload));
  }

  subscribe(subject: string, handler: (delivery: Delivery) => void) {
    this.handlers.set(subject, handler);
    return createSubscription(() => this.handlers.delete(subject));
  }

  serve() {
    return createSubscription(() => undefined);
  }

  isConnected(): boolean {
    return true;
  }

  onConnection(): void {
    // The fake never disconnects.
  }

  deliver(subject: string, payload: Uint8Array): void {
    this.clock.soon(() => this.handlers.get(subject)?.({ subject, payload }));
  }

  clear(): void {
    this.handlers = new Map();
  }
}

/**
 * Limits on the connections, memory and event loop time that HTTP clients may use together. At a
 * limit, the heaviest users are evicted (docs/design/actors.md#http-overload).
 */

export interface Destroyable {
  destroy(): unknown;
}

/**
 * `arriving`: the request is incomplete or has not begun. `answering`: includes streams. `idle`:
 * between two requests.
 */
export type Activity = 'arriving' | 'answering' | 'idle';

/**
 * Always admits a new connection. At the limit it evicts one with the most common activity, so a
 * flood evicts its own connections.
 */
export class ConnectionLimiter {
  private readonly countMax: number;
  /** Each set is in the order in which its connections began that activity. */
  private readonly byActivity: Readonly<Record<Activity, Set<Destroyable>>> = {
    arriving: new Set(),
    idle: new Set(),
    answering: new Set(),
  };

  constructor(countMax: number) {
    this.countMax = countMax;
  }

  admit(connection: Destroyable): void {
    const { arriving, idle, answering } = this.byActivity;
    if (arriving.size + idle.size + answering.size >= this.countMax) {
      const largest = [arriving, idle, answering].reduce((a, b) => (b.size > a.size ? b : a));
      // Among streams, evict the newest, so that a framework that connected before the flood stays
      // connected.
      const evicted = largest === answering ? [...largest].at(-1)! : largest.values().next().value!;
      this.remove(evicted);
      evicted.destroy();
    }
    arriving.add(connection);
  }

  /** Does nothing for a connection that has been removed. */
  setActivity(connection: Destroyable, activity: Activity): void {
    if (this.remove(connection)) this.byActivity[activity].add(connection);
  }

  /** Returns false if the connection was not tracked. */
  remove(connection: Destroyable): boolean {
    const { arriving, idle, answering } = this.byActivity;
    return arriving.delete(connection) || answering.delete(connection) || idle.delete(connection);
  }
}

/** A buffer, or a placeholder that accounts for `length` bytes. */
interface Chunk {
  readonly length: number;
}

/** The cost of a chunk in addition to its bytes, since a body can arrive one byte at a time. */
const CHUNK_OVERHEAD_BYTES = 256;

/**
 * Limits the memory held for connections. A chunk that several connections hold, such as a shared
 * response, counts once.
 */
export class MemoryBudget {
  private readonly bytesMax: number;
  private readonly holders = new Map<Destroyable, { readonly chunks: Set<Chunk>; bytes: number }>();
  private readonly holderCounts = new Map<Chunk, number>();
  private bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** May evict any connection, including this one. */
  hold(connection: Destroyable, chunk: Chunk): void {
    const held = this.holders.get(connection) ?? { chunks: new Set(), bytes: 0 };
    if (held.chunks.has(chunk)) return;
    this.holders.set(connection, held);
    held.chunks.add(chunk);
    held.bytes += getCostBytes(chunk);
    const others = this.holderCounts.get(chunk) ?? 0;
    this.holderCounts.set(chunk, others + 1);
    if (others === 0) this.bytes += getCostBytes(chunk);
    while (this.bytes > this.bytesMax) this.evictOne();
  }

  release(connection: Destroyable, chunk: Chunk): void {
    const held = this.holders.get(connection);
    if (!held?.chunks.delete(chunk)) return;
    held.bytes -= getCostBytes(chunk);
    if (held.chunks.size === 0) this.holders.delete(connection);
    const others = this.holderCounts.get(chunk)! - 1;
    if (others > 0) this.holderCounts.set(chunk, others);
    else {
      this.holderCounts.delete(chunk);
      this.bytes -= getCostBytes(chunk);
    }
  }

  remove(connection: Destroyable): void {
    for (const chunk of this.holders.get(connection)?.chunks ?? []) this.release(connection, chunk);
  }

  /** Evicts the oldest of the large holders; the newest may be about to read its response. */
  private evictOne(): void {
    const threshold = this.bytes / this.holders.size / 2;
    const [connection] = this.holders.entries().find(([, { bytes }]) => bytes >= threshold)!;
    this.remove(connection);
    connection.destroy();
  }
}

function getCostBytes({ length }: Chunk): number {
  return length + CHUNK_OVERHEAD_BYTES;
}

/**
 * Limits the work in one turn of the event loop. A master that served thousands of simultaneous
 * requests before renewing its session would lose its leadership.
 */
export class TurnLimiter {
  private readonly countMax: number;
  private readonly waiting = new Map<Destroyable, () => void>();
  private count = 0;

  /** `countMax` is the number of callbacks in one turn. */
  constructor(countMax: number) {
    this.countMax = countMax;
  }

  /** Runs the callback now or in a later turn. Each connection has at most one waiting callback. */
  schedule(connection: Destroyable, run: () => void): void {
    if (this.count === this.countMax) this.waiting.set(connection, run);
    else {
      if (this.count++ === 0) setImmediate(() => this.startNextTurn());
      run();
    }
  }

  remove(connection: Destroyable): void {
    this.waiting.delete(connection);
  }

  private startNextTurn(): void {
    this.count = 0;
    for (const [connection, run] of this.waiting) {
      if (this.count === this.countMax) return;
      this.remove(connection);
      this.schedule(connection, run);
    }
  }
}

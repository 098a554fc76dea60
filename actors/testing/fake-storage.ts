/**
 * The simulator's disk for unit tests: the test decides when each operation completes, and how much
 * of the pending ones a crash keeps.
 */
import { Lifetime } from '#simulation/core/lifetime.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { Scheduler } from '#simulation/core/scheduler.ts';
import { SimulatedDisk } from '#simulation/world/disk.ts';
import type { Operation } from '#simulation/world/disk-operation.ts';
import { createInMemoryAtomicFile } from '#simulation/world/in-memory-atomic-file.ts';
import type { AtomicFileWriter, Clock, Storage } from '../ports/actor.ts';

export class FakeStorage extends SimulatedDisk implements Storage {
  /** The number of operations that have reached the disk. */
  done = 0;
  /** Calls `crashed` at this operation: it is durable, but its callback is not called. */
  crashAt = Number.POSITIVE_INFINITY;
  crashed: () => void = () => undefined;
  /** The size of the last durable operation if it was an append, otherwise 0. */
  lastAppendBytes = 0;
  /** Atomic files that are neither finished nor abandoned. */
  openDrafts = 0;
  private readonly clock: Clock | undefined;
  private readonly port = this.attach(new Lifetime('test'));
  /** The completions of the pending operations, in order. */
  private waiting: (() => void)[] = [];

  list = this.port.list;
  append = this.port.append;
  write = this.port.write;
  replace = this.port.replace;
  remove = this.port.remove;
  rename = this.port.rename;

  /** Direct access to the durable files. A change to the result of `get` changes the file. */
  readonly files = {
    keys: () => [...this.stored.keys()],
    has: (name: string) => this.stored.has(name),
    get: (name: string) =>
      this.stored.get(name)?.content.subarray(0, this.stored.get(name)!.length),
    set: (name: string, content: Uint8Array) => this.store(name, new Uint8Array(content)),
    delete: (name: string) => this.stored.delete(name),
  };

  /** With a clock, an operation completes a millisecond after its call; without, on `settle`. */
  constructor(clock?: Clock) {
    super(new Scheduler(), new SeededRandom('disk'));
    this.clock = clock;
  }

  createAtomic(name: string): AtomicFileWriter {
    const draft = createInMemoryAtomicFile(this, name, (taken) => this.wait(taken));
    this.openDrafts += 1;
    return {
      append: draft.append,
      finish: (saved) => {
        this.openDrafts -= 1;
        draft.finish(saved);
      },
      abandon: () => {
        this.openDrafts -= 1;
        draft.abandon();
      },
    };
  }

  /** Completes all pending operations, including those that they trigger. */
  settle(): void {
    while (this.waiting.length > 0) this.settleOne();
  }

  settleOne(): void {
    this.waiting.shift()?.();
  }

  get waitingCount(): number {
    return this.waiting.length;
  }

  /** Pending bytes, which a crash may or may not keep. */
  get waitingBytes(): number {
    return this.queue.reduce((sum, operation) => sum + countBytes(operation), 0);
  }

  /** Simulates a crash after `bytes` of the pending bytes were written. */
  crashAfter(bytes = 0): void {
    let left = bytes;
    for (const operation of this.queue.splice(0)) {
      if (left >= countBytes(operation)) this.apply(operation);
      else if (left > 0 && operation.kind === 'write')
        this.apply({ ...operation, pieces: [Buffer.concat(operation.pieces, left)] });
      left -= countBytes(operation);
    }
    this.waiting = [];
  }

  /** Flips one bit. */
  corrupt(name: string, offset: number): void {
    this.files.get(name)![offset]! ^= 0x10;
  }

  /** Copies the files, without pending operations, to `target`. */
  copy(target = new FakeStorage()): FakeStorage {
    for (const name of this.stored.keys()) target.store(name, this.read(name));
    return target;
  }

  protected override enqueue(operation: Operation): void {
    const saved: Operation['saved'] = (failure) => {
      const isAppend = operation.kind === 'write' && operation.at === undefined;
      this.lastAppendBytes = isAppend ? countBytes(operation) : 0;
      this.done += 1;
      if (this.done === this.crashAt) this.crashed();
      else operation.saved(failure);
    };
    this.queue.push({ ...operation, saved });
    this.wait(() => this.finish(1));
  }

  private wait(complete: () => void): void {
    this.waiting.push(complete);
    this.clock?.after(1, () => this.settleOne());
  }
}

/** An operation other than a write is atomic, and counts as one byte. */
function countBytes(operation: Operation): number {
  if (operation.kind !== 'write') return 1;
  return operation.pieces.reduce((sum, { length }) => sum + length, 0);
}

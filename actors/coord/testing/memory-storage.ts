/**
 * In-memory storage. Writes are pending until `settle`, and a crash keeps as many pending bytes as
 * the test chooses.
 */
import { MesozooError } from '../../../protocol/core/errors.ts';
import { createInMemoryAtomicFile } from '../../core/in-memory-atomic-file.ts';
import type { AtomicFileWriter, SaveCallback, Storage, StorageFailure } from '../../ports/actor.ts';

interface Write {
  /** Performs the write; with `bytes`, only that many bytes of an append. */
  readonly apply: (bytes?: number) => void;
  readonly size: number;
  readonly saved: SaveCallback;
}

export class MemoryStorage implements Storage {
  readonly files = new Map<string, Uint8Array>();
  failNext: StorageFailure | undefined;
  /** Atomic files that are neither finished nor abandoned. */
  openDrafts = 0;
  private waiting: Write[] = [];

  list() {
    return [...this.files].map(([name, content]) => ({ name, bytes: content.length }));
  }

  read(name: string, offset = 0, length?: number): Uint8Array {
    const content = this.content(name);
    return content.slice(offset, length === undefined ? undefined : offset + length);
  }

  append(name: string, pieces: readonly Uint8Array[], saved: SaveCallback): void {
    this.put(name, undefined, pieces, saved);
  }

  write(name: string, at: number, pieces: readonly Uint8Array[], saved: SaveCallback): void {
    this.put(name, at, pieces, saved);
  }

  replace(name: string, content: Uint8Array, saved: SaveCallback): void {
    this.wait(1, saved, (count) => {
      if (count !== 0) this.files.set(name, new Uint8Array(content));
    });
  }

  createAtomic(name: string): AtomicFileWriter {
    const draft = createInMemoryAtomicFile(this, name, (taken) =>
      this.wait(0, taken, () => undefined),
    );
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

  truncate(name: string, bytes: number): void {
    this.files.set(name, this.content(name).slice(0, bytes));
  }

  remove(name: string, saved: SaveCallback): void {
    this.wait(1, saved, () => this.files.delete(name));
  }

  rename(from: string, to: string, saved: SaveCallback): void {
    this.wait(1, saved, (count) => {
      const content = this.files.get(from);
      if (count === 0 || content === undefined) return;
      this.files.delete(from);
      this.files.set(to, content);
    });
  }

  /** Completes all pending writes, including those that they trigger. */
  settle(): void {
    while (this.waiting.length > 0) this.settleOne();
  }

  settleOne(): void {
    const next = this.waiting.shift();
    if (next === undefined) return;
    const failure = this.failNext;
    this.failNext = undefined;
    if (failure === undefined) next.apply();
    next.saved(failure);
  }

  get waitingCount(): number {
    return this.waiting.length;
  }

  /** Pending bytes, which a crash may or may not keep. */
  get waitingBytes(): number {
    return this.waiting.reduce((sum, { size }) => sum + size, 0);
  }

  /** Simulates a crash after `bytes` of the pending bytes were written. */
  crash(bytes = 0): void {
    let left = bytes;
    for (const write of this.waiting) {
      if (left < write.size) {
        if (left > 0) write.apply(left);
        break;
      }
      write.apply();
      left -= write.size;
    }
    this.waiting = [];
  }

  /** Flips one bit. */
  corrupt(name: string, offset: number): void {
    const content = this.content(name);
    content[offset] = content[offset]! ^ 0x10;
  }

  /** A copy of the files, without pending writes. */
  copy(): MemoryStorage {
    const copy = new MemoryStorage();
    for (const [name, content] of this.files) copy.files.set(name, content.slice());
    return copy;
  }

  private put(
    name: string,
    at: number | undefined,
    pieces: readonly Uint8Array[],
    saved: SaveCallback,
  ): void {
    const bytes = Buffer.concat(pieces);
    this.wait(bytes.length, saved, (count = bytes.length) => {
      const before = this.files.get(name) ?? new Uint8Array(0);
      const from = at ?? before.length;
      const parts = [
        before.subarray(0, from),
        bytes.subarray(0, count),
        before.subarray(from + count),
      ];
      this.files.set(name, new Uint8Array(Buffer.concat(parts)));
    });
  }

  private wait(size: number, saved: SaveCallback, apply: (bytes?: number) => void): void {
    this.waiting.push({ apply, size, saved });
  }

  private content(name: string): Uint8Array {
    const content = this.files.get(name);
    if (content === undefined) throw new MesozooError('DISK_FAILED', `no file ${name}`);
    return content;
  }
}

/**
 * A simulated disk with the worst crash semantics that the Storage port allows: unsynced data may
 * be lost, partially written or torn. After a process crash, unsynced writes stay in the page cache
 * and the next run can read them; a host crash loses them. Synced data change only through injected
 * bit rot (`rot`).
 */

import type { SaveCallback, Storage, StorageFailure } from '#actors/ports/actor.ts';
import { assert, MesozooError } from '#protocol/core/errors.ts';
import type { Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import { Scheduler } from '../core/scheduler.ts';
import { checkName, listFileNames, type Operation } from './disk-operation.ts';
import { createInMemoryAtomicFile } from './in-memory-atomic-file.ts';

interface File {
  content: Uint8Array;
  length: number;
  /** Bytes up to this offset are durable. */
  synced: number;
  /** The durable bytes that unsynced writes have overwritten. */
  replaced: { readonly at: number; readonly bytes: Uint8Array }[];
  /**
   * The range of a failed sync. As on Linux, it stays in the page cache, later syncs skip it, and a
   * host crash loses it.
   */
  cacheOnly?: { readonly from: number; readonly to: number } | undefined;
}

export interface DiskSettings {
  /** Duration of one sync, [low, high) in microseconds. */
  readonly syncUs: readonly [number, number];
  readonly spikeChance: number;
  readonly spikeUs: readonly [number, number];
}

export const GOOD_DISK: DiskSettings = { syncUs: [200, 2000], spikeChance: 0, spikeUs: [0, 0] };

/** Maximum number of appends that share one sync. */
const GROUP_MAX = 256;

export class SimulatedDisk {
  settings: DiskSettings = GOOD_DISK;
  /**
   * Makes the next sync fail with this code, and all later operations until the process restarts.
   */
  failNext: StorageFailure['code'] | undefined;
  private broken: StorageFailure | undefined;
  protected readonly stored = new Map<string, File>();
  protected queue: Operation[] = [];
  private generation = 0;
  private readonly scheduler: Scheduler;
  private readonly random: SeededRandom;
  syncs = 0;
  hasRotted = false;
  onSync: (() => void) | undefined;

  constructor(scheduler: Scheduler, random: SeededRandom) {
    this.scheduler = scheduler;
    this.random = random;
  }

  /** Returns the Storage port for one run of the process that owns the disk. */
  attach(lifetime: Lifetime): Storage {
    this.broken = undefined;
    const issue = (operation: Operation) => {
      for (const name of listFileNames(operation)) checkName(name);
      if (lifetime.mayCall()) this.enqueue(operation);
    };
    const asInput =
      (saved: SaveCallback): SaveCallback =>
      (failure) =>
        lifetime.input(() => saved(failure));
    const storage: Storage = {
      list: () =>
        [...this.stored].map(([name, file]) => ({ name, bytes: file.length })).sort(byName),
      read: (name, offset, length) => this.read(name, offset, length),
      append: (name, pieces, saved) =>
        issue({
          kind: 'write',
          name,
          at: undefined,
          pieces: copyPieces(pieces),
          saved: asInput(saved),
        }),
      write: (name, at, pieces, saved) =>
        issue({ kind: 'write', name, at, pieces: copyPieces(pieces), saved: asInput(saved) }),
      replace: (name, content, saved) =>
        issue({
          kind: 'replace',
          name,
          content: new Uint8Array(content),
          saved: asInput(saved),
        }),
      createAtomic: (name) => {
        checkName(name);
        return createInMemoryAtomicFile(storage, name, (onBuffered) => {
          const tookUs = this.random.between(...this.settings.syncUs);
          this.scheduler.after(tookUs, () => asInput(onBuffered)(this.broken));
        });
      },
      truncate: (name, bytes, rewriteFrom) => {
        if (lifetime.mayCall()) this.truncate(name, bytes, rewriteFrom);
      },
      remove: (name, saved) => issue({ kind: 'remove', name, saved: asInput(saved) }),
      rename: (from, to, saved) => issue({ kind: 'rename', from, to, saved: asInput(saved) }),
    };
    return storage;
  }

  /** Completes what a stopped process has queued: its writes cannot overlap with the next run. */
  finishQueued(): void {
    if (this.queue.length === 0) return;
    this.generation++;
    this.finish(this.queue.length);
  }

  // ── Faults ──────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Writes a prefix of the queued operations without a final sync. A host crash also loses the page
   * cache.
   */
  crash(kind: 'process' | 'host'): void {
    // A process stops at its first storage failure, so the operations queued behind it never run.
    const waiting = this.broken === undefined ? this.queue : [];
    this.queue = [];
    this.generation++;
    const completeCount = this.random.below(waiting.length + 1);
    let writing: string | undefined;
    waiting.slice(0, completeCount + 1).forEach((operation, index) => {
      // Operations run in order: the one after a series of writes to a file starts only after their
      // sync.
      const file = operation.kind === 'write' ? operation.name : undefined;
      if (writing !== undefined && writing !== file) this.sync(writing);
      writing = file;
      if (index < completeCount) this.apply(operation);
      else if (operation.kind === 'write') this.writePrefix(operation);
    });
    if (kind === 'host') for (const file of this.stored.values()) this.loseUnsynced(file);
  }

  /** Returns one state that a power loss could leave now. By default, writes to it never complete. */
  copyAfterPowerLoss(random: SeededRandom, scheduler = new Scheduler()): SimulatedDisk {
    const copy = new SimulatedDisk(scheduler, random);
    for (const [name, file] of this.stored) {
      const content = file.content.slice(0, file.length);
      copy.stored.set(name, { ...file, content, replaced: [...file.replaced] });
    }
    copy.queue = this.broken === undefined ? this.queue : [];
    copy.crash('host');
    return copy;
  }

  wipe(): void {
    this.queue = [];
    this.generation++;
    this.stored.clear();
    this.hasRotted = false;
  }

  /** Flips one bit of synced data and returns its location, or undefined if the disk is empty. */
  rot(names: (name: string) => boolean = () => true): { name: string; offset: number } | undefined {
    const candidates = [...this.stored].filter(([name, file]) => file.synced > 0 && names(name));
    if (candidates.length === 0) return undefined;
    const [name, file] = this.random.pick(candidates);
    const offset = this.random.below(file.synced);
    file.content[offset] = file.content[offset]! ^ (1 << this.random.below(8));
    this.hasRotted = true;
    return { name, offset };
  }

  get queueLength(): number {
    return this.queue.length;
  }

  get isEmpty(): boolean {
    return this.stored.size === 0;
  }

  read(name: string, offset = 0, length?: number): Uint8Array {
    const file = this.stored.get(name);
    if (file === undefined) throw new MesozooError('DISK_FAILED', `no such file: ${name}`);
    const end = length === undefined ? file.length : Math.min(file.length, offset + length);
    return file.content.slice(Math.min(offset, file.length), end);
  }

  /** Returns what a power loss would leave for certain of a file that is never overwritten. */
  readDurable(name: string): Uint8Array {
    const file = this.stored.get(name);
    if (file === undefined) return new Uint8Array();
    const { from = 0, to = 0 } = file.cacheOnly ?? {};
    return file.content.slice(0, file.synced).fill(0, from, to);
  }

  truncate(name: string, bytes: number, rewriteFrom = bytes): void {
    const file = this.stored.get(name);
    if (file === undefined || bytes > file.length)
      throw new MesozooError('DISK_FAILED', `cannot truncate ${name} to ${bytes} bytes`);
    file.length = bytes;
    file.synced = bytes;
    file.replaced = [];
    if (file.cacheOnly === undefined) return;
    const { from, to } = file.cacheOnly;
    const isWrittenAgain = rewriteFrom <= from;
    file.cacheOnly =
      isWrittenAgain || from >= bytes ? undefined : { from, to: Math.min(to, bytes) };
  }

  // ── Inside ──────────────────────────────────────────────────────────────────────────────────────────────────

  protected enqueue(operation: Operation): void {
    this.queue.push(operation);
    this.startNextBatch();
  }

  private startNextBatch(): void {
    if (this.queue.length === 0 || this.running) return;
    const group = this.nextBatchSize();
    const run = this.generation;
    this.running = true;
    const { syncUs, spikeChance, spikeUs } = this.settings;
    const spike = this.random.chance(spikeChance) ? this.random.between(...spikeUs) : 0;
    this.scheduler.after(this.random.between(...syncUs) + spike, () => {
      this.running = false;
      if (run === this.generation) this.finish(group);
      this.startNextBatch();
    });
  }
  private running = false;

  /**
   * Returns the size of the next batch: consecutive appends to one file share a sync, and any other
   * operation runs alone.
   */
  private nextBatchSize(): number {
    const first = this.queue[0];
    if (first?.kind !== 'write' || first.at !== undefined) return 1;
    let count = 0;
    while (count < GROUP_MAX) {
      const next = this.queue[count];
      if (next?.kind !== 'write' || next.name !== first.name || next.at !== undefined) break;
      count++;
    }
    return count;
  }

  protected finish(count: number): void {
    const done = this.queue.splice(0, count);
    this.syncs++;
    this.onSync?.();
    if (this.failNext !== undefined && this.broken === undefined) {
      this.broken = {
        code: this.failNext,
        message:
          this.failNext === 'DISK_FULL' ? 'ENOSPC: no space left on device' : 'EIO: fdatasync',
      };
      this.failNext = undefined;
      const first = done[0];
      if (first?.kind === 'write') this.writeWithoutSync(first);
    }
    for (const operation of done) {
      if (operation.kind === 'rename' && !this.stored.has(operation.from))
        this.broken ??= { code: 'DISK_FAILED', message: `ENOENT: rename ${operation.from}` };
      if (this.broken === undefined) {
        this.apply(operation);
        if (operation.kind === 'write') this.sync(operation.name);
      }
      operation.saved(this.broken);
    }
  }

  private sync(name: string): void {
    const file = this.stored.get(name);
    if (file === undefined) return;
    file.synced = file.length;
    file.replaced = [];
  }

  protected apply(operation: Operation): void {
    switch (operation.kind) {
      case 'write':
        this.put(operation, operation.pieces);
        return;
      case 'replace':
        this.store(operation.name, operation.content);
        return;
      case 'remove':
        this.stored.delete(operation.name);
        return;
      case 'rename': {
        const file = this.stored.get(operation.from);
        if (file === undefined) return;
        this.stored.delete(operation.from);
        this.stored.set(operation.to, file);
        return;
      }
      default:
        throw new TypeError(`unknown: ${JSON.stringify(operation satisfies never)}`);
    }
  }

  /** Creates or replaces a file, durably. The disk owns `content` afterwards. */
  protected store(name: string, content: Uint8Array): void {
    const { length } = content;
    this.stored.set(name, { content, length, synced: length, replaced: [] });
  }

  private writeWithoutSync(operation: Operation & { kind: 'write' }): void {
    const from = operation.at ?? this.stored.get(operation.name)?.length ?? 0;
    // Either the write itself fails, or the sync after it.
    const to = from + this.writePrefix(operation, this.random.chance(0.5));
    const file = this.stored.get(operation.name);
    if (file !== undefined && to > from) file.cacheOnly = { from, to };
  }

  /** Writes a random, possibly empty prefix of the data and returns its length. */
  private writePrefix(operation: Operation & { kind: 'write' }, isWhole = false): number {
    const bytes = Buffer.concat(operation.pieces);
    const written = isWhole ? bytes.length : this.random.below(bytes.length + 1);
    if (written > 0) this.put(operation, [bytes.subarray(0, written)]);
    return written;
  }

  private put({ name, at }: Operation & { kind: 'write' }, pieces: readonly Uint8Array[]): void {
    let file = this.stored.get(name);
    if (file === undefined) {
      file = { content: new Uint8Array(1024), length: 0, synced: 0, replaced: [] };
      this.stored.set(name, file);
    }
    let offset = at ?? file.length;
    assert(offset <= file.length, `a write would leave a hole in ${name}`);
    for (const piece of pieces) {
      const end = offset + piece.length;
      if (offset < file.synced)
        file.replaced.push({
          at: offset,
          bytes: file.content.slice(offset, Math.min(end, file.synced)),
        });
      if (end > file.content.length) {
        const grown = new Uint8Array(2 * end);
        grown.set(file.content.subarray(0, file.length));
        file.content = grown;
      }
      file.content.set(piece, offset);
      file.length = Math.max(file.length, end);
      offset = end;
    }
  }

  /**
   * Simulates a power loss. The unsynced tail is cut at a random point and may end in zeros or
   * garbage. An unsynced overwrite may be kept, lost or partly reverted, because a disk writes
   * blocks in any order.
   */
  private loseUnsynced(file: File): void {
    if (file.cacheOnly !== undefined) file.content.fill(0, file.cacheOnly.from, file.cacheOnly.to);
    file.cacheOnly = undefined;
    for (const { at, bytes } of file.replaced) {
      const from = this.random.below(bytes.length + 1);
      const to = this.random.chance(0.5)
        ? bytes.length
        : this.random.between(from, bytes.length + 1);
      file.content.set(bytes.subarray(from, to), at + from);
    }
    file.replaced = [];
    const tail = file.length - file.synced;
    if (tail === 0) return;
    file.length = file.synced + this.random.below(tail + 1);
    const left = file.length - file.synced;
    if (left > 0 && this.random.chance(0.4)) {
      const from = file.synced + this.random.below(left);
      const zeros = this.random.chance(0.5);
      for (let index = from; index < file.length; index++)
        file.content[index] = zeros ? 0 : this.random.below(256);
    }
    // Whatever has survived the crash is now durable.
    file.synced = file.length;
  }
}

function copyPieces(pieces: readonly Uint8Array[]): Uint8Array[] {
  return pieces.map((piece) => new Uint8Array(piece));
}

function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : a.name > b.name ? 1 : 0;
}

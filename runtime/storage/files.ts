/**
 * Implements the Storage port over a directory.
 *
 * Operations run one at a time, in call order. Consecutive appends to one file share one synced
 * write (group commit). Creations, renames and removals are made durable by syncing the
 * directory, which consecutive replacements of different files share too.
 *
 * Writes and syncs run in the thread pool, so that a stalled disk does not stop the process
 * (docs/design/storage.md#syncs-on-a-worker-thread). Only reads, and the opening and `truncate` of
 * a process's start, block the event loop. Slow work that is not urgent runs in a separate
 * background queue: writing atomic files, and freeing large files.
 */

import {
  close,
  fdatasync,
  fsync,
  lstatSync,
  mkdirSync,
  open,
  readdirSync,
  rename,
  statSync,
  unlink,
  unlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type {
  AtomicFileWriter,
  SaveCallback,
  Storage,
  StorageFailure,
} from '#actors/ports/actor.ts';
import { assert, InvariantError, MesozooError } from '#protocol/core/errors.ts';
import { succeeds } from '../basics/try-read.ts';
import { readRangeSync, syncDirectorySync, truncateAndSync } from './blocking-files.ts';
import { type FileWrite, OpenFile } from './open-file.ts';
import { isOutOfSpace } from './out-of-space.ts';
import { TemporaryFile } from './temporary-file.ts';
import { writeFully } from './write-fully.ts';

const openFile = promisify(open);
const closeFile = promisify(close);
const syncData = promisify(fdatasync);
const syncAll = promisify(fsync);
const renameFile = promisify(rename);
const unlinkFile = promisify(unlink);

/** Name prefix of a file that is being written and will atomically replace its target. */
export const TEMPORARY_PREFIX = '.new-';
/** The number of files that are kept open for further writes. */
const OPEN_FILES_MAX = 16;
/** The number of files that are replaced together. Each takes a descriptor. */
const REPLACEMENTS_MAX = 64;
/** Larger files are freed in the background, because freeing takes about a millisecond per 4 MB. */
const INLINE_FREE_BYTES_MAX = 4 * 1024 * 1024;

interface Write extends FileWrite {
  readonly kind: 'write';
  readonly name: string;
  readonly saved: SaveCallback;
}

interface Replacement {
  readonly kind: 'replace';
  readonly name: string;
  readonly content: Uint8Array;
  readonly saved: SaveCallback;
}

type Operation =
  | Write
  | Replacement
  | {
      readonly kind: 'other';
      readonly names: readonly string[];
      readonly run: () => Promise<void>;
      readonly saved: SaveCallback;
    };

/**
 * Opens the directory, creating it if necessary. Throws MesozooError DISK_FAILED or DISK_FULL. With
 * `awaitSpace`, a write or `replace` that the disk has refused is repeated after each call of it.
 * The agent passes it, because its tasks can fill the disk that it shares with them, and because it
 * must keep running to stop them.
 */
export function openFileStorage(
  directory: string,
  awaitSpace?: () => Promise<void>,
): Storage & Pick<FileStorage, 'close' | 'describeRefusal'> {
  return new FileStorage(directory, awaitSpace);
}

class FileStorage implements Storage {
  private readonly directory: string;
  private readonly awaitSpace: (() => Promise<void>) | undefined;
  private readonly queue: Operation[] = [];
  private current: Operation | undefined;
  private processing: Promise<void> | undefined;
  private closed = false;
  /** The tail of the background queue. */
  private background: Promise<void> = Promise.resolve();
  /** Atomic writers that are neither finished nor abandoned. */
  private readonly atomicWriters = new Set<AtomicFileWriter>();
  private atomicWriterCount = 0;
  /** In the order in which they were opened. */
  private readonly openFiles = new Map<string, OpenFile>();
  /**
   * The first failed write or sync. Nothing is written to any file afterwards, because queued
   * operations assume that all earlier ones are durable.
   */
  private failure: StorageFailure | undefined;
  /** The error of the write that is being repeated. */
  private refusal: string | undefined;

  constructor(directory: string, awaitSpace: FileStorage['awaitSpace']) {
    this.awaitSpace = awaitSpace;
    this.directory = directory;
    withStorageErrors(`open ${directory}`, () => {
      const created = mkdirSync(directory, { recursive: true, mode: 0o700 });
      if (created !== undefined) syncDirectorySync(dirname(created));
      // On a read-only disk, the first write reports the fault.
      for (const name of readdirSync(directory))
        if (name.startsWith(TEMPORARY_PREFIX)) succeeds(() => unlinkSync(join(directory, name)));
    });
  }

  list(): readonly { readonly name: string; readonly bytes: number }[] {
    return withStorageErrors(`list ${this.directory}`, () =>
      readdirSync(this.directory, { withFileTypes: true })
        .filter((entry) => entry.isFile() && !entry.name.startsWith('.'))
        .map((entry) => entry.name)
        .sort()
        .flatMap((name) => {
          // A concurrent removal or rename may have taken effect since the listing.
          const status = statSync(this.path(name), { throwIfNoEntry: false });
          return status === undefined ? [] : [{ name, bytes: status.size }];
        }),
    );
  }

  read(name: string, offset = 0, length?: number): Uint8Array {
    return withStorageErrors(`read ${name}`, () => readRangeSync(this.path(name), offset, length));
  }

  append(name: string, pieces: readonly Uint8Array[], saved: SaveCallback): void {
    validateName(name);
    this.add({ kind: 'write', name, at: undefined, pieces, saved });
  }

  write(name: string, at: number, pieces: readonly Uint8Array[], saved: SaveCallback): void {
    validateName(name);
    this.add({ kind: 'write', name, at, pieces, saved });
  }

  replace(name: string, content: Uint8Array, saved: SaveCallback): void {
    validateName(name);
    this.add({ kind: 'replace', name, content, saved });
  }

  createAtomic(name: string): AtomicFileWriter {
    validateName(name);
    assert(!this.closed, 'the directory is closed');
    const temporary = join(
      this.directory,
      `${TEMPORARY_PREFIX}${++this.atomicWriterCount}-${name}`,
    );
    const file = new TemporaryFile(temporary);
    const step = (run: () => Promise<void>, isLast = false) => {
      assert(this.atomicWriters.has(writer), `the atomic write of ${name} has ended`);
      if (isLast) this.atomicWriters.delete(writer);
      return this.runInBackground(name, run);
    };
    const write = (run: () => Promise<void>) => () =>
      this.failure === undefined ? run() : file.close();
    const renameDurably = () => this.renameDurably(temporary, name);
    const writer: AtomicFileWriter = {
      append: (pieces, onAccepted) =>
        void step(write(() => file.append(pieces))).then(() => onAccepted(this.failure)),
      finish: (saved) =>
        void step(
          write(() => file.finish()),
          true,
        ).then(() => this.enqueue({ kind: 'other', names: [name], run: renameDurably, saved })),
      abandon: () => void step(() => file.remove(), true),
    };
    this.atomicWriters.add(writer);
    return writer;
  }

  truncate(name: string, bytes: number, rewriteFrom = bytes): void {
    assert(
      !this.hasPendingOperation(name),
      `cannot truncate ${name} while an operation on it is pending`,
    );
    withStorageErrors(`truncate ${name}`, () => {
      truncateAndSync(this.path(name), bytes, rewriteFrom);
      this.openFiles.get(name)?.onTruncated(bytes);
      // A process that crashed right after creating the file may not have synced the directory
      // entry.
      syncDirectorySync(this.directory);
    });
  }

  remove(name: string, saved: SaveCallback): void {
    const path = this.path(name);
    this.addOperation([name], saved, async () => {
      await this.closeIfOpen(name);
      const bytes = lstatSync(path, { throwIfNoEntry: false })?.size;
      if (bytes === undefined) return;
      // Unlinking an open file only removes its name. Its blocks are freed on close, which runs in
      // the background.
      const held = bytes > INLINE_FREE_BYTES_MAX ? await openFile(path, 'r') : undefined;
      try {
        await unlinkFile(path);
        await this.syncDirectory();
      } finally {
        if (held !== undefined) void this.runInBackground(name, () => closeFile(held));
      }
    });
  }

  rename(from: string, to: string, saved: SaveCallback): void {
    const fromPath = this.path(from);
    validateName(to);
    this.addOperation([from, to], saved, async () => {
      await this.closeIfOpen(from);
      await this.renameDurably(fromPath, to);
    });
  }

  /** Returns the cause and the remedy while a refused write holds up all others. */
  describeRefusal(): string | undefined {
    return (
      this.refusal &&
      `the disk fails with ${this.refusal}: make ${this.directory} and its files writable`
    );
  }

  /** Rejects new operations and waits for pending ones. */
  async close(): Promise<void> {
    this.closed = true;
    for (const writer of this.atomicWriters) writer.abandon();
    // Finishing an atomic file enqueues an operation, and a removal enqueues background work, so
    // wait for both in turn.
    await this.background;
    await this.processing;
    await this.background;
    for (const name of [...this.openFiles.keys()]) await this.closeIfOpen(name);
  }

  private path(name: string): string {
    validateName(name);
    return join(this.directory, name);
  }

  private hasPendingOperation(name: string): boolean {
    return [this.current, ...this.queue].some(
      (operation) => operation && getFileNames(operation).includes(name),
    );
  }

  private addOperation(
    names: readonly string[],
    saved: SaveCallback,
    run: () => Promise<void>,
  ): void {
    this.add({ kind: 'other', names, run, saved });
  }

  private add(operation: Operation): void {
    assert(!this.closed, 'the directory is closed');
    this.enqueue(operation);
  }

  /** Appends to the background queue. Resolves when the work has finished or failed. */
  private runInBackground(name: string, run: () => Promise<void>): Promise<void> {
    this.background = this.background.then(run).catch((error) => {
      this.failure ??= toStorageFailure(name, error);
    });
    return this.background;
  }

  private enqueue(operation: Operation): void {
    this.queue.push(operation);
    this.processing ??= this.processQueue();
  }

  private async processQueue(): Promise<void> {
    // Yield first, so that further writes of the caller's current turn share the same sync.
    await undefined;
    for (let operation = this.dequeue(); operation !== undefined; operation = this.dequeue()) {
      this.current = operation;
      try {
        if (this.failure === undefined)
          await (operation.kind === 'write' ? this.writeAndSync(operation) : operation.run());
      } catch (error) {
        this.failure ??= toStorageFailure(getFileNames(operation).join(' '), error);
      }
      this.current = undefined;
      operation.saved(this.failure);
    }
    this.processing = undefined;
  }

  /** Dequeues the next operation, merged with those that can share its sync. */
  private dequeue(): Exclude<Operation, Replacement> | undefined {
    const first = this.queue.shift();
    if (first?.kind === 'replace') {
      const group = [first];
      while (joinsReplacements(this.queue[0], group)) group.push(this.queue.shift() as Replacement);
      const run = () => this.withSpace(() => this.replaceAll(group));
      return { kind: 'other', names: group.map(({ name }) => name), run, saved: answerAll(group) };
    }
    if (first?.kind !== 'write' || first.at !== undefined) return first;
    const appends = [first];
    while (isAppendTo(this.queue[0], first.name)) appends.push(this.queue.shift() as Write);
    return { ...first, pieces: appends.flatMap(({ pieces }) => pieces), saved: answerAll(appends) };
  }

  private async replaceAll(group: readonly Replacement[]): Promise<void> {
    const getTemporary = (name: string) => join(this.directory, TEMPORARY_PREFIX + name);
    const writes = group.map(({ name, content }) => writeSynced(getTemporary(name), content));
    // No write may still be running when a failed group is repeated.
    await Promise.allSettled(writes);
    await Promise.all(writes);
    for (const { name } of group) {
      await this.closeIfOpen(name);
      await renameFile(getTemporary(name), this.path(name));
    }
    await this.syncDirectory();
  }

  private async writeAndSync(operation: Write): Promise<void> {
    const openFiles = this.openFiles.get(operation.name);
    const openSynced = () => OpenFile.open(this.path(operation.name), { syncsWrites: true });
    const file = openFiles ?? (await this.withSpace(openSynced));
    if (openFiles === undefined) {
      await this.closeOldest();
      this.openFiles.set(operation.name, file);
    }
    await this.withSpace(() => file.write(operation));
    if (openFiles !== undefined) return;
    // A write syncs only its own bytes, and an earlier process may have left unsynced ones.
    await syncData(file.descriptor);
    if (file.isCreated) await this.syncDirectory();
  }

  /** `write` must write its bytes again: after a failed sync, the kernel may have dropped them. */
  private async withSpace<Result>(write: () => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        const result = await write();
        this.refusal = undefined;
        return result;
      } catch (error) {
        if (this.awaitSpace === undefined || this.closed) throw error;
        this.refusal = (error as NodeJS.ErrnoException).code;
        await this.awaitSpace();
      }
    }
  }

  private async closeOldest(): Promise<void> {
    const oldest = this.openFiles.keys().next().value;
    if (oldest !== undefined && this.openFiles.size >= OPEN_FILES_MAX)
      await this.closeIfOpen(oldest);
  }

  private async closeIfOpen(name: string): Promise<void> {
    const file = this.openFiles.get(name);
    if (file === undefined) return;
    this.openFiles.delete(name);
    await file.close();
  }

  private async renameDurably(path: string, name: string): Promise<void> {
    await this.closeIfOpen(name);
    await renameFile(path, this.path(name));
    await this.syncDirectory();
  }

  private async syncDirectory(): Promise<void> {
    const descriptor = await openFile(this.directory, 'r');
    try {
      await syncAll(descriptor);
    } finally {
      await closeFile(descriptor);
    }
  }
}

function validateName(name: string): void {
  if (name === '' || name.includes('/') || name.startsWith('.'))
    throw new InvariantError(`invalid file name: ${JSON.stringify(name)}`);
}

function getFileNames(operation: Operation): readonly string[] {
  return operation.kind === 'other' ? operation.names : [operation.name];
}

function isAppendTo(operation: Operation | undefined, name: string): boolean {
  return operation?.kind === 'write' && operation.name === name && operation.at === undefined;
}

function joinsReplacements(next: Operation | undefined, group: readonly Replacement[]): boolean {
  if (next?.kind !== 'replace' || group.length === REPLACEMENTS_MAX) return false;
  return group.every(({ name }) => name !== next.name);
}

function answerAll(operations: readonly Operation[]): SaveCallback {
  return (failure) => {
    for (const { saved } of operations) saved(failure);
  };
}

async function writeSynced(path: string, content: Uint8Array): Promise<void> {
  const descriptor = await openFile(path, 'w', 0o600);
  try {
    await writeFully(descriptor, 0, [content]);
    await syncAll(descriptor);
  } finally {
    await closeFile(descriptor);
  }
}

function withStorageErrors<Result>(action: string, run: () => Result): Result {
  try {
    return run();
  } catch (cause) {
    const { code, message } = toStorageFailure(action, cause);
    throw new MesozooError(code, message, { cause });
  }
}

function toStorageFailure(action: string, error: unknown): StorageFailure {
  const code = isOutOfSpace(error) ? 'DISK_FULL' : 'DISK_FAILED';
  return { code, message: `${action}: ${(error as Error).message}` };
}

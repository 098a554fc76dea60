/**
 * The Storage port over a directory of real files.
 *
 * Calls are carried out one after another, in their order; appends to one file that wait together are one write and
 * one `fdatasync`. That a file exists, and under which name, is made durable by a sync of the directory. Nothing
 * blocks the loop but the reads and `truncate`, which the port keeps for recovery and small pieces, and writes on a disk
 * that is quicker than another thread (sync-pace.ts). Those that name their place pass by the page cache (direct-writes.ts).
 * What takes long and is not urgent has a line of its own beside them: drafts, and the freeing of large files.
 */
import {
  close,
  fdatasync,
  fdatasyncSync,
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
import type { Draft, Logger, Saved, Storage, StorageFailure } from '../../actors/ports/actor.ts';
import { assert, InvariantError, MesozooError } from '../../protocol/core/errors.ts';
import { cutNow, readNow, syncDirectoryNow } from './blocking-files.ts';
import { DirectWrites } from './direct-writes.ts';
import { DraftFile } from './draft-file.ts';
import { type Change, OpenFile, SMALL_BYTES_MAX } from './open-file.ts';
import { SyncPace } from './sync-pace.ts';
import { byteLengthOf, writeFully } from './write-fully.ts';

const openFile = promisify(open);
const closeFile = promisify(close);
const syncData = promisify(fdatasync);
const syncAll = promisify(fsync);
const renameFile = promisify(rename);
const unlinkFile = promisify(unlink);

/** A new content grows under such a name until it takes the place of the old one. */
export const TEMPORARY = '.new-';
/** Files that stay open for more appends. */
const OPEN_FILES_MAX = 16;
/** To free a file takes about a millisecond for each four megabytes. */
const SOON_FREED_BYTES_MAX = 4 * 1024 * 1024;

interface Write extends Change {
  readonly kind: 'write';
  readonly name: string;
  readonly saved: Saved;
}

type Task =
  | Write
  | {
      readonly kind: 'other';
      readonly names: readonly string[];
      readonly run: () => Promise<void>;
      readonly saved: Saved;
    };

/** Opens the directory, making it where it is not there. Throws MesozooError DISK_FAILED, DISK_FULL. */
export function openFiles(directory: string, log?: Logger): Storage & { close(): Promise<void> } {
  return new Files(directory, log);
}

class Files implements Storage {
  private readonly directory: string;
  private readonly tasks: Task[] = [];
  private underway: Task | undefined;
  private working: Promise<void> | undefined;
  private closed = false;
  private readonly pace = new SyncPace();
  private readonly direct: DirectWrites;
  private readonly directAside = new DirectWrites();
  /** The last of what is done beside `tasks`. */
  private aside: Promise<void> = Promise.resolve();
  /** Neither finished nor abandoned. */
  private readonly drafts = new Set<Draft>();
  private draftCount = 0;
  /** The one opened last stands last. */
  private readonly opened = new Map<string, OpenFile>();
  /**
   * The first write or sync that failed. Nothing is written after it, to no file: what waits was asked for in the belief
   * that everything before it would be on disk.
   */
  private failure: StorageFailure | undefined;

  constructor(directory: string, log: Logger | undefined) {
    this.directory = directory;
    this.direct = new DirectWrites((error) =>
      log?.info('direct writes are refused: writes go through the page cache', {
        directory,
        error,
      }),
    );
    attempt(`open ${directory}`, () => {
      const made = mkdirSync(directory, { recursive: true, mode: 0o700 });
      if (made !== undefined) syncDirectoryNow(dirname(made));
      for (const name of readdirSync(directory))
        if (name.startsWith(TEMPORARY)) unlinkSync(join(directory, name));
    });
  }

  list(): readonly { readonly name: string; readonly bytes: number }[] {
    return attempt(`list ${this.directory}`, () =>
      readdirSync(this.directory, { withFileTypes: true })
        .filter((entry) => entry.isFile() && !entry.name.startsWith('.'))
        .map((entry) => entry.name)
        .sort()
        .flatMap((name) => {
          // A removal or renaming that is under way may be carried out in between.
          const status = statSync(this.path(name), { throwIfNoEntry: false });
          return status === undefined ? [] : [{ name, bytes: status.size }];
        }),
    );
  }

  read(name: string, offset = 0, length?: number): Uint8Array {
    return attempt(`read ${name}`, () => readNow(this.path(name), offset, length));
  }

  append(name: string, pieces: readonly Uint8Array[], saved: Saved): void {
    checkName(name);
    this.add({ kind: 'write', name, at: undefined, pieces, saved });
  }

  write(name: string, at: number, pieces: readonly Uint8Array[], saved: Saved): void {
    checkName(name);
    this.add({ kind: 'write', name, at, pieces, saved });
  }

  replace(name: string, content: Uint8Array, saved: Saved): void {
    checkName(name);
    this.other([name], saved, async () => {
      const temporary = join(this.directory, TEMPORARY + name);
      const descriptor = await openFile(temporary, 'w', 0o600);
      try {
        await writeFully(descriptor, 0, [content]);
        await syncAll(descriptor);
      } finally {
        await closeFile(descriptor);
      }
      await this.giveName(temporary, name);
    });
  }

  draft(name: string): Draft {
    checkName(name);
    assert(!this.closed, 'the directory is closed');
    const temporary = join(this.directory, `${TEMPORARY}${++this.draftCount}-${name}`);
    const file = new DraftFile(temporary, this.directAside);
    const step = (run: () => Promise<void>, isLast = false) => {
      assert(this.drafts.has(draft), `the draft of ${name} has ended`);
      if (isLast) this.drafts.delete(draft);
      return this.besides(name, run);
    };
    const write = (run: () => Promise<void>) => () =>
      this.failure === undefined ? run() : file.close();
    const giveName = () => this.giveName(temporary, name);
    const draft: Draft = {
      append: (pieces, taken) =>
        void step(write(() => file.append(pieces))).then(() => taken(this.failure)),
      finish: (saved) =>
        void step(
          write(() => file.finish()),
          true,
        ).then(() => this.enqueue({ kind: 'other', names: [name], run: giveName, saved })),
      abandon: () => void step(() => file.remove(), true),
    };
    this.drafts.add(draft);
    return draft;
  }

  truncate(name: string, bytes: number, doubtfulFrom = bytes): void {
    assert(!this.waitsFor(name), `${name} cannot be cut while something is on its way to it`);
    attempt(`truncate ${name}`, () => {
      cutNow(this.path(name), bytes, doubtfulFrom);
      this.opened.get(name)?.wasCutTo(bytes);
      // A process that died right after it had created the file has not made sure that the file is found again.
      syncDirectoryNow(this.directory);
    });
  }

  remove(name: string, saved: Saved): void {
    const path = this.path(name);
    this.other([name], saved, async () => {
      await this.forget(name);
      const bytes = lstatSync(path, { throwIfNoEntry: false })?.size;
      if (bytes === undefined) return;
      // An open file only loses its name. Its blocks are freed when it is closed, for which nobody need wait.
      const held = bytes > SOON_FREED_BYTES_MAX ? await openFile(path, 'r') : undefined;
      try {
        await unlinkFile(path);
        await this.syncDirectory();
      } finally {
        if (held !== undefined) void this.besides(name, () => closeFile(held));
      }
    });
  }

  rename(from: string, to: string, saved: Saved): void {
    const fromPath = this.path(from);
    checkName(to);
    this.other([from, to], saved, async () => {
      await this.forget(from);
      await this.giveName(fromPath, to);
    });
  }

  /** Waits for what is on its way; nothing is taken any more. */
  async close(): Promise<void> {
    this.closed = true;
    for (const draft of this.drafts) draft.abandon();
    // A draft goes on among the tasks, and a removal beside them.
    await this.aside;
    await this.working;
    await this.aside;
    for (const name of [...this.opened.keys()]) await this.forget(name);
  }

  private path(name: string): string {
    checkName(name);
    return join(this.directory, name);
  }

  private waitsFor(name: string): boolean {
    return [this.underway, ...this.tasks].some((task) => task && namesOf(task).includes(name));
  }

  private other(names: readonly string[], saved: Saved, run: () => Promise<void>): void {
    this.add({ kind: 'other', names, run, saved });
  }

  private add(task: Task): void {
    assert(!this.closed, 'the directory is closed');
    this.enqueue(task);
  }

  /** Resolves when it is done, or has failed. */
  private besides(name: string, run: () => Promise<void>): Promise<void> {
    this.aside = this.aside.then(run).catch((error) => {
      this.failure ??= failureOf(name, error);
    });
    return this.aside;
  }

  private enqueue(task: Task): void {
    this.tasks.push(task);
    this.working ??= this.work();
  }

  private async work(): Promise<void> {
    // Not within the call: what the caller does next in this turn joins the same sync.
    await undefined;
    for (let task = this.takeTask(); task !== undefined; task = this.takeTask()) {
      this.underway = task;
      try {
        if (this.failure === undefined && !this.writeAtOnce(task))
          await (task.kind === 'write' ? this.writeElsewhere(task) : task.run());
      } catch (error) {
        this.failure ??= failureOf(namesOf(task).join(' '), error);
      }
      this.underway = undefined;
      task.saved(this.failure);
    }
    this.working = undefined;
  }

  /** Appends to one file that follow each other become one. */
  private takeTask(): Task | undefined {
    const first = this.tasks.shift();
    if (first?.kind !== 'write' || first.at !== undefined) return first;
    const appends = [first];
    while (isAppendTo(this.tasks[0], first.name)) appends.push(this.tasks.shift() as Write);
    return {
      ...first,
      pieces: appends.flatMap(({ pieces }) => pieces),
      saved: (failure) => {
        for (const append of appends) append.saved(failure);
      },
    };
  }

  /** False, and nothing was done, where the loop is not to wait for it. */
  private writeAtOnce(task: Task): boolean {
    if (task.kind !== 'write' || !this.pace.isQuick) return false;
    const file = this.opened.get(task.name);
    if (file === undefined || byteLengthOf(task.pieces) > SMALL_BYTES_MAX) return false;
    const begunMs = performance.now();
    file.writeNow(task);
    fdatasyncSync(file.descriptor);
    this.pace.took(performance.now() - begunMs);
    return true;
  }

  private async writeElsewhere(task: Write): Promise<void> {
    const opened = this.opened.get(task.name);
    const file = opened ?? (await OpenFile.open(this.path(task.name), this.direct));
    if (opened === undefined) {
      await this.closeOldest();
      this.opened.set(task.name, file);
    }
    const begunMs = performance.now();
    await file.write(task);
    await syncData(file.descriptor);
    if (byteLengthOf(task.pieces) <= SMALL_BYTES_MAX) this.pace.took(performance.now() - begunMs);
    if (opened === undefined && file.isCreated) await this.syncDirectory();
  }

  private async closeOldest(): Promise<void> {
    const oldest = this.opened.keys().next().value;
    if (oldest !== undefined && this.opened.size >= OPEN_FILES_MAX) await this.forget(oldest);
  }

  private async forget(name: string): Promise<void> {
    const file = this.opened.get(name);
    if (file === undefined) return;
    this.opened.delete(name);
    await file.close();
  }

  private async giveName(path: string, name: string): Promise<void> {
    await this.forget(name);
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

function checkName(name: string): void {
  if (name === '' || name.includes('/') || name.startsWith('.'))
    throw new InvariantError(`not a name for a file: ${JSON.stringify(name)}`);
}

function namesOf(task: Task): readonly string[] {
  return task.kind === 'write' ? [task.name] : task.names;
}

function isAppendTo(task: Task | undefined, name: string): boolean {
  return task?.kind === 'write' && task.name === name && task.at === undefined;
}

function attempt<Result>(what: string, run: () => Result): Result {
  try {
    return run();
  } catch (cause) {
    const { code, message } = failureOf(what, cause);
    throw new MesozooError(code, message, { cause });
  }
}

function failureOf(what: string, error: unknown): StorageFailure {
  const { code, message } = error as NodeJS.ErrnoException;
  const full = code === 'ENOSPC' || code === 'EDQUOT';
  return { code: full ? 'DISK_FULL' : 'DISK_FAILED', message: `${what}: ${message}` };
}

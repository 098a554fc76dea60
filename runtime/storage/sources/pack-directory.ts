/**
 * The pack files of one master. A pack is written as a draft, and is synced and renamed in the
 * background, so that an upload does not wait for the disk and a crash leaves no torn pack.
 */
import {
  closeSync,
  fdatasync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { PackFiles } from '#actors/master/sources/store/pack-index.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { readRangeSync, syncDirectorySync } from '../blocking-files.ts';
import { isOutOfSpace } from '../out-of-space.ts';

/** Below a master's directory. */
export const SOURCES_DIRECTORY = 'sources';
export const packNamePattern = /^[0-9a-f]{32}$/;
const DRAFT_SUFFIX = '.new';
/** The disk may also have a coord's log and the task history, which must not fail for an upload. */
const RESERVED_BYTES = 256 * 1024 * 1024;

const syncData = promisify(fdatasync);

export class PackDirectory implements PackFiles {
  private readonly path: string;
  private readonly onFailure: () => void;
  private readonly drafts = new Set<string>();
  /** The background steps run one at a time: the process shares four threads for all its files. */
  private lastStep: Promise<void> = Promise.resolve();
  private hasUnsyncedNames = false;
  private lastFailure: MesozooError | undefined;

  /** After `onFailure`, packs that were written may be gone, and removed ones may be back. */
  constructor(path: string, onFailure: () => void) {
    this.path = path;
    this.onFailure = onFailure;
  }

  list(): { name: string; bytes: number }[] {
    return this.explainErrors(() => {
      if (mkdirSync(this.path, { recursive: true, mode: 0o700 }) !== undefined)
        syncDirectorySync(dirname(this.path));
      // An earlier process may have ended between a rename and the sync of the directory.
      this.hasUnsyncedNames = true;
      const names = readdirSync(this.path);
      for (const name of names)
        if (name.endsWith(DRAFT_SUFFIX)) rmSync(join(this.path, name), { force: true });
      return names
        .filter((name) => packNamePattern.test(name))
        .map((name) => ({ name, bytes: statSync(join(this.path, name)).size }));
    });
  }

  read(name: string, bytes?: number): Uint8Array | undefined {
    const path = join(this.path, this.drafts.has(name) ? name + DRAFT_SUFFIX : name);
    try {
      return readRangeSync(path, 0, bytes);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT' || code === 'EIO') return undefined;
      throw this.toDiskError(error);
    }
  }

  write(name: string, content: Uint8Array): void {
    const path = join(this.path, name);
    const descriptor = this.explainErrors(() => this.writeDraft(path + DRAFT_SUFFIX, content));
    this.drafts.add(name);
    const step = this.enqueue(async () => {
      await syncData(descriptor);
      renameSync(path + DRAFT_SUFFIX, path);
      this.drafts.delete(name);
      this.hasUnsyncedNames = true;
    });
    void step.then(() => closeSync(descriptor));
  }

  remove(name: string): void {
    void this.enqueue(async () => {
      await this.syncNames();
      rmSync(join(this.path, name), { force: true });
    });
  }

  /** Resolves when all earlier writes are durable, or else with the failure. */
  async flush(): Promise<MesozooError | undefined> {
    const before = this.lastFailure;
    await this.enqueue(() => this.syncNames());
    return this.lastFailure === before ? undefined : this.lastFailure;
  }

  private writeDraft(path: string, content: Uint8Array): number {
    const { bavail, bsize } = statfsSync(this.path);
    if (bavail * bsize < RESERVED_BYTES + content.length)
      throw new MesozooError(
        'DISK_FULL',
        `the master cannot store a source, because less than ${RESERVED_BYTES / 1024 ** 2} MiB are free in ${this.path}: free some space there`,
      );
    const descriptor = openSync(path, 'wx', 0o600);
    try {
      writeFileSync(descriptor, content);
      return descriptor;
    } catch (error) {
      closeSync(descriptor);
      rmSync(path, { force: true });
      throw error;
    }
  }

  private async syncNames(): Promise<void> {
    if (!this.hasUnsyncedNames) return;
    await using directory = await open(this.path);
    await directory.sync();
    this.hasUnsyncedNames = false;
  }

  /** A failure cancels the steps that are waiting: a removal may rely on the write that has failed. */
  private enqueue(step: () => Promise<void>): Promise<void> {
    const before = this.lastFailure;
    this.lastStep = this.lastStep
      .then(() => (this.lastFailure === before ? step() : undefined))
      .catch((error: unknown) => {
        this.lastFailure = this.toDiskError(error);
        this.drafts.clear();
        this.onFailure();
      });
    return this.lastStep;
  }

  private explainErrors<Result>(run: () => Result): Result {
    try {
      return run();
    } catch (error) {
      throw error instanceof MesozooError ? error : this.toDiskError(error);
    }
  }

  private toDiskError(cause: unknown): MesozooError {
    return new MesozooError(
      isOutOfSpace(cause) ? 'DISK_FULL' : 'DISK_FAILED',
      `the master cannot use its sources in ${this.path}: ${(cause as Error).message}`,
      { cause },
    );
  }
}

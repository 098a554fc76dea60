/**
 * Stores copies of task artifacts, taken when the task ends. `<submission>/<index>/` holds
 * `set.json` and each file under its SHA-256. Artifacts outlive sandboxes, because an array soon
 * has more sandboxes than an agent retains.
 */

import { execFile } from 'node:child_process';
import { createHash, hash, randomUUID } from 'node:crypto';
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { mkdir, open, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join, normalize } from 'node:path';
import { promisify } from 'node:util';
import type { KeptDirectories } from '#actors/ports/task-files.ts';
import { anyNumber, anyText, integer, list, parseChecked, record } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseSubmission } from '#protocol/tasks/in-use.ts';
import {
  type ArtifactFile,
  type ArtifactSet,
  type FileBatch,
  type FileChunk,
  type FileEntry,
  type FileReplies,
  isBelow,
} from '#protocol/tasks/spec/task-files.ts';
import type { DeclaredArtifacts } from '#protocol/tasks/spec/task-info.ts';
import { succeeds } from '../../basics/try-read.ts';
import { isFull, toFileError } from '../file-readers/file-errors.ts';
import { readChunk } from '../file-readers/operations.ts';
import type { Read } from '../file-readers/reader-pool.ts';
import { readWholeFiles } from '../file-readers/whole-files.ts';
import { checkDisk } from '../sandbox/disk-reserve.ts';
import { groupIntoBatches, readBatch } from './chunks.ts';
import { forEachConcurrently, OUTAGE_TIMEOUT_MS, withRetries } from './client.ts';
import { walk } from './walk.ts';

const DRAFTS = 'drafts';
const SET = 'set.json';
/** They share commits of the file system. One of Node's four threads stays free for the journal. */
const CONCURRENT_SYNCS = 3;
const SINGLE_SYNCS_MAX = 100;
const artifactSet = record({
  index: integer(),
  stagedAtMs: anyNumber,
  directories: list(anyText),
  files: list(record({ path: anyText, bytes: integer(), mode: integer(), sha256: anyText })),
});
const everything = { recursive: true, force: true };

/** Where a task's files are, and how to read them. */
export interface ArtifactOrigin {
  readonly read: Read;
  /** The first root is the task's working directory. */
  readonly roots: readonly string[];
  readonly signal: AbortSignal;
}

export class ArtifactStore {
  private readonly root: string;

  constructor(root: string) {
    this.root = root;
    mkdirSync(root, { recursive: true, mode: 0o700 });
    // The agent must start on a read-only disk too.
    succeeds(() => rmSync(join(root, DRAFTS), everything));
  }

  /**
   * Stores an artifact set atomically and durably, and waits out a fault of the host. Rejects with
   * NO_FILE, DISK_FULL or UNAVAILABLE.
   */
  async store(artifacts: DeclaredArtifacts, origin: ArtifactOrigin): Promise<void> {
    const tryToStore = async () => {
      await this.storeOnce(artifacts, origin).catch((error) => {
        // A write has hit a full disk, and the draft has been removed since. If the disk has room
        // now, the artifacts are too large for it, and the task fails. Otherwise something else has
        // filled it, which is no fault of the task, so we wait and try again.
        if (!isFull(error) || checkDisk(this.root) === undefined) throw error;
        throw new MesozooError('UNAVAILABLE', error.message);
      });
      return {};
    };
    await withRetries(tryToStore, OUTAGE_TIMEOUT_MS, origin.signal);
  }

  private async storeOnce(
    { submission, index, stagedAtMs, paths }: DeclaredArtifacts,
    origin: ArtifactOrigin,
  ): Promise<void> {
    const before = await this.readSet(submission, index);
    // This attempt has stored its set before the agent restarted, or a later attempt has replaced
    // it.
    if (before !== undefined && before.stagedAtMs >= stagedAtMs) return;
    const found = await findAll(paths, origin);
    const staging = join(this.root, DRAFTS, randomUUID());
    const target = join(this.root, submission, String(index));
    try {
      await mkdir(staging, { recursive: true });
      const files: ArtifactFile[] = [];
      for (const batch of groupIntoBatches(found.files.values()))
        files.push(...(await copyBatch(batch, staging, origin)));
      const set: ArtifactSet = { index, stagedAtMs, directories: [...found.directories], files };
      await writeFile(join(staging, SET), JSON.stringify(set));
      await syncFiles(staging);
      await mkdir(dirname(target), { recursive: true });
      await rm(target, everything);
      await rename(staging, target);
      for (const directory of [target, dirname(target), this.root]) await sync(directory);
    } catch (error) {
      await rm(staging, everything);
      throw toFileError(error, "the agent cannot store the task's artifacts");
    }
  }

  /** Returns a page of the sets with indices from `first` to `last`. */
  async list(
    submission: string,
    first: number,
    last: number,
  ): Promise<FileReplies['listArtifacts']> {
    const names =
      first === last
        ? [first]
        : ((await readdir(join(this.root, submission)).catch(ignoreMissing)) ?? []);
    const indices = names.map(Number).filter((index) => index >= first && index <= last);
    const sets: ArtifactSet[] = [];
    let count = 0;
    for (const index of indices.sort((a, b) => a - b)) {
      if (count >= limits.listPage) return { sets, more: true };
      const set = await this.readSet(submission, index);
      // This agent has no intact set for the index, for example because the element ran elsewhere.
      if (set === undefined) continue;
      sets.push(set);
      count += set.files.length + set.directories.length;
    }
    return { sets, more: false };
  }

  read(
    submission: string,
    chunk: { index: number; sha256: string; offset: number; length: number },
  ): Promise<FileChunk> {
    const { index, sha256, offset, length } = chunk;
    return readChunk(join(this.root, submission, String(index), sha256), offset, length);
  }

  readMany(
    submission: string,
    { index, sha256s }: { index: number; sha256s: readonly string[] },
  ): FileBatch {
    const directory = join(this.root, submission, String(index));
    return readWholeFiles(
      sha256s.map((sha256) => join(directory, sha256)),
      limits.rawChunkBytes,
    );
  }

  /** A submission's age is that of its newest element on this agent. */
  toKeptDirectories(warn: (error: Error) => void): KeptDirectories {
    const { root } = this;
    return {
      list: () =>
        readdirSync(root)
          .filter(parseSubmission)
          .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10)),
      readEndMs: (name) => statSync(join(root, name), { throwIfNoEntry: false })?.mtimeMs,
      remove: (name) => void rm(join(root, name), everything).catch(warn),
    };
  }

  /** A damaged set counts as missing, so that a later attempt can replace it. */
  private async readSet(submission: string, index: number): Promise<ArtifactSet | undefined> {
    const text = await readFile(join(this.root, submission, String(index), SET), 'utf8').catch(
      ignoreMissing,
    );
    return text === undefined ? undefined : parseChecked(text, artifactSet);
  }
}

type FoundFile = Omit<ArtifactFile, 'sha256'>;

/** Expands the declared patterns into directories and files. */
async function findAll(patterns: readonly string[], { read, roots }: ArtifactOrigin) {
  const files = new Map<string, FoundFile>();
  const directories = new Set<string>();
  const noFile = (message: string) => new MesozooError('NO_FILE', message);
  const collect = async (match: string, entry: FileEntry | undefined) => {
    if (!isBelow(match)) throw noFile("it is outside the task's directory");
    const entries = entry
      ? [{ ...entry, path: match }]
      : walk((...page) => read('list', roots, ...page), match);
    for await (const { path, kind, mode, bytes, error } of entries) {
      if (error !== undefined) throw noFile(`${path}: ${error}`);
      if (kind === 'other')
        throw noFile(`${path} is not a regular file of the task; pack it with tar`);
      if (kind === 'file') files.set(path, { path, mode, bytes });
      else directories.add(path);
      if (files.size + directories.size > limits.artifactFilesPerTask)
        throw noFile(
          `there are more than ${limits.artifactFilesPerTask} files; pack them with tar`,
        );
    }
  };
  for (const pattern of patterns)
    try {
      const matches = await read('match', roots, normalize(pattern).replace(/\/$/, ''));
      if (matches.length === 0)
        throw noFile(
          "there is no such file in the task's working directory; write it there, or correct --artifact",
        );
      for (const { path, entry } of matches) await collect(path, entry);
    } catch (error) {
      throw toFileError(error, `cannot collect the artifact ${pattern}`);
    }
  return { files, directories };
}

async function copyBatch(
  batch: readonly FoundFile[],
  staging: string,
  origin: ArtifactOrigin,
): Promise<ArtifactFile[]> {
  const paths = batch.map(({ path }) => path);
  const contents = await readBatch(batch, () =>
    origin.read('readFiles', origin.roots, paths, limits.rawChunkBytes),
  );
  const files: ArtifactFile[] = [];
  for (const [at, { path, mode }] of batch.entries()) {
    const data = contents[at]?.data;
    if (data === undefined) {
      files.push({ path, mode, ...(await copy(path, staging, origin)) });
      continue;
    }
    const sha256 = hash('sha256', data);
    writeFileSync(join(staging, sha256), data);
    files.push({ path, mode, bytes: data.length, sha256 });
  }
  origin.signal.throwIfAborted();
  return files;
}

async function copy(path: string, staging: string, { read, roots, signal }: ArtifactOrigin) {
  const digest = createHash('sha256');
  let bytes = 0;
  async function* pieces() {
    for (let size = Number.POSITIVE_INFINITY; bytes < size;) {
      const chunk = await read('read', roots, path, bytes, limits.fileChunkBytes).catch((error) => {
        throw toFileError(error, path);
      });
      // The file is empty, or another process has truncated it meanwhile.
      if (chunk.data.length === 0) return;
      // Another process may keep appending; copy only the initial size.
      size = Math.min(size, chunk.size);
      bytes += chunk.data.length;
      digest.update(chunk.data);
      yield chunk.data;
    }
  }
  const part = join(staging, 'part');
  await writeFile(part, pieces(), { signal });
  const sha256 = digest.digest('hex');
  await rename(part, join(staging, sha256));
  return { bytes, sha256 };
}

/** Syncing the whole file system also waits for others' writes, so it pays only for many files. */
async function syncFiles(directory: string): Promise<void> {
  const names = await readdir(directory);
  if (names.length <= SINGLE_SYNCS_MAX)
    return forEachConcurrently(names, CONCURRENT_SYNCS, (name) => sync(join(directory, name)));
  await promisify(execFile)('sync', ['-f', directory]).catch((error) => {
    throw new MesozooError('UNAVAILABLE', error.message);
  });
}

async function sync(path: string): Promise<void> {
  const file = await open(path);
  await file.sync().finally(() => file.close());
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
}

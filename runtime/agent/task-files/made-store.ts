/**
 * Copies of what tasks have made, as it was at their end: `<submission>/<index>/` has `set.json`, and each file under its
 * SHA-256. They outlive sandboxes, of which an array soon has more than an agent keeps.
 */
import { createHash, randomUUID } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import {
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  statfs,
  writeFile,
} from 'node:fs/promises';
import { dirname, join, normalize } from 'node:path';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import {
  type FilePiece,
  type FileReplies,
  isBelow,
  type MadeFile,
  type MadeSet,
} from '../../../protocol/tasks/spec/task-files.ts';
import type { Promised } from '../../../protocol/tasks/spec/task-info.ts';
import { fileError } from './failures.ts';
import type { Read } from './readers.ts';
import { readPiece } from './reading.ts';
import { walk } from './walk.ts';

const DAY_MS = 86_400_000;
const KEPT_MS = 7 * DAY_MS;
/** With less than this share of the disk free, what is older than a day goes, the oldest first. */
const FREE_SHARE_MIN = 0.1;
const DRAFTS = 'drafts';
const SET = 'set.json';
const everything = { recursive: true, force: true };

/** Where the files are, and how they are read. */
export interface Origin {
  readonly read: Read;
  /** The first is where the task has started. */
  readonly roots: readonly string[];
  readonly signal: AbortSignal;
}

export class MadeStore {
  private readonly root: string;

  constructor(root: string) {
    this.root = root;
    mkdirSync(root, { recursive: true, mode: 0o700 });
    rmSync(join(root, DRAFTS), everything);
  }

  /** All or nothing, and on disk when it resolves. Rejects with NO_FILE or DISK_FULL. */
  async keep({ submission, index, stagedAtMs, paths }: Promised, origin: Origin): Promise<void> {
    const before = await this.setOf(submission, index);
    if (before !== undefined && before.stagedAtMs >= stagedAtMs) return;
    const found = await findAll(paths, origin);
    const draft = join(this.root, DRAFTS, randomUUID());
    const place = join(this.root, submission, String(index));
    try {
      await mkdir(draft, { recursive: true });
      const files: MadeFile[] = [];
      for (const [path, mode] of found.files)
        files.push({ path, mode, ...(await copy(path, draft, origin)) });
      const set: MadeSet = { index, stagedAtMs, directories: [...found.directories], files };
      await writeFile(join(draft, SET), JSON.stringify(set), { flush: true });
      await mkdir(dirname(place), { recursive: true });
      await rm(place, everything);
      await rename(draft, place);
      for (const directory of [place, dirname(place), this.root]) await sync(directory);
    } catch (error) {
      await rm(draft, everything);
      throw fileError(error, 'its agent cannot keep what it has made');
    }
  }

  /** A page of those from index `first` to `last`. */
  async list(submission: string, first: number, last: number): Promise<FileReplies['listMade']> {
    const names =
      first === last
        ? [first]
        : ((await readdir(join(this.root, submission)).catch(ifMissing)) ?? []);
    const indices = names.map(Number).filter((index) => index >= first && index <= last);
    const sets: MadeSet[] = [];
    let count = 0;
    for (const index of indices.sort((a, b) => a - b)) {
      if (count >= limits.listPage) return { sets, more: true };
      const set = await this.setOf(submission, index);
      if (set === undefined) continue;
      sets.push(set);
      count += set.files.length + set.directories.length;
    }
    return { sets, more: false };
  }

  read(
    submission: string,
    piece: { index: number; sha256: string; offset: number; length: number },
  ): Promise<FilePiece> {
    const { index, sha256, offset, length } = piece;
    return readPiece(join(this.root, submission, String(index), sha256), offset, length);
  }

  /** From time to time. A submission is as old as its last element here. */
  async tidy(nowMs: number): Promise<void> {
    const kept: { path: string; ageMs: number }[] = [];
    for (const name of await readdir(this.root)) {
      const path = join(this.root, name);
      if (name !== DRAFTS) kept.push({ path, ageMs: nowMs - (await stat(path)).mtimeMs });
    }
    for (const { path, ageMs } of kept.sort((a, b) => b.ageMs - a.ageMs)) {
      const { bavail, blocks } = await statfs(this.root);
      if (ageMs < (bavail < blocks * FREE_SHARE_MIN ? DAY_MS : KEPT_MS)) return;
      await rm(path, everything);
    }
  }

  private async setOf(submission: string, index: number): Promise<MadeSet | undefined> {
    const text = await readFile(join(this.root, submission, String(index), SET), 'utf8').catch(
      ifMissing,
    );
    return text === undefined ? undefined : (JSON.parse(text) as MadeSet);
  }
}

/** Files with their modes. */
async function findAll(promised: readonly string[], { read, roots }: Origin) {
  const files = new Map<string, number>();
  const directories = new Set<string>();
  const wrong = (words: string) => new MesozooError('NO_FILE', words);
  const take = async (match: string) => {
    if (!isBelow(match)) throw wrong('it is not below the directory of the task');
    for await (const { path, kind, mode } of walk(
      (...page) => read('list', roots, ...page),
      match,
    )) {
      if (kind === 'other') throw wrong(`${path} is no regular file of the task; pack it with tar`);
      if (kind === 'file') files.set(path, mode);
      else directories.add(path);
      if (files.size + directories.size > limits.madeFilesPerTask)
        throw wrong(`there are more than ${limits.madeFilesPerTask} files; pack them with tar`);
    }
  };
  for (const pattern of promised)
    try {
      const matches = await read('match', roots[0]!, normalize(pattern).replace(/\/$/, ''));
      if (matches.length === 0)
        throw wrong(
          'there is no such file in the directory where it started; write it there, or correct --makes',
        );
      for (const match of matches) await take(match);
    } catch (error) {
      throw fileError(error, `it was to make ${pattern}`);
    }
  return { files, directories };
}

async function copy(path: string, draft: string, { read, roots, signal }: Origin) {
  const hash = createHash('sha256');
  let bytes = 0;
  async function* pieces() {
    for (let size = Number.POSITIVE_INFINITY; bytes < size; ) {
      const piece = await read('read', roots, path, bytes, limits.filePieceBytes).catch((error) => {
        throw fileError(error, path);
      });
      if (piece.data.length === 0) return;
      // Somebody else may write on and on.
      size = Math.min(size, piece.size);
      bytes += piece.data.length;
      hash.update(piece.data);
      yield piece.data;
    }
  }
  const part = join(draft, 'part');
  await writeFile(part, pieces(), { flush: true, signal });
  const sha256 = hash.digest('hex');
  await rename(part, join(draft, sha256));
  return { bytes, sha256 };
}

async function sync(path: string): Promise<void> {
  const directory = await open(path);
  await directory.sync().finally(() => directory.close());
}

function ifMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT') throw error;
}

/**
 * The file operations that a reader process (reader-main.ts) runs with the permissions of a task's
 * account.
 */
import { randomUUID } from 'node:crypto';
import { constants, lstatSync, type Stats } from 'node:fs';
import { access, glob, lstat, open, realpath, rm, stat, statfs, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { crc32 } from 'node:zlib';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type {
  FileBatch,
  FileChunk,
  FileEntry,
  FileReplies,
} from '#protocol/tasks/spec/task-files.ts';
import { tryRead } from '../../basics/try-read.ts';
import { countMovedBytes } from '../../process/v8-flags.ts';
import { getDroppedBytes } from '../sandbox/output-file.ts';
import { isFull, toFileError } from './file-errors.ts';
import { findInvalidMatch, listNames, NOT_UTF8 } from './file-names.ts';
import { listSandbox, readSandbox } from './sandbox-operations.ts';
import { readWholeFiles } from './whole-files.ts';

/** The search path for a relative name: the task's directory, if it has one, then its sandbox. */
export type Roots = readonly string[];
/** A volume: its directory on this host, and its path in the task, absolute or in the sandbox. */
interface VolumeMount {
  readonly directory: string;
  readonly path: string;
}
export type Mounts = readonly VolumeMount[];

/** File systems reject writes before the last block is used. */
const LOW_SPACE_BYTES = 64 * 1024 * 1024;
const PROBE_BYTES = 4096;

/** Each operation rejects with NO_FILE or a system error. */
export const operations = {
  async list(
    roots: Roots,
    path: string,
    after = '',
    mounts: Mounts = [],
  ): Promise<FileReplies['list']> {
    const found = await find(roots, path, mounts);
    const entry = toFileEntry(basename(path), await stat(found));
    if (entry.kind !== 'directory') return { entry, entries: [], more: false };
    const names = (await listNames(found)).filter(({ name }) => name > after);
    const page = names.slice(0, limits.listPage);
    const entries = await Promise.all(
      page.map(({ name, isValid }) =>
        isValid ? statEntry(withVolumes(roots, mounts), found, name) : toOtherEntry(name, NOT_UTF8),
      ),
    );
    return { entry, entries, more: page.length < names.length };
  },

  async read(
    roots: Roots,
    path: string,
    offset: number,
    length: number,
    mounts: Mounts = [],
  ): Promise<FileChunk> {
    const found = await find(roots, path, mounts);
    const piece = await readChunk(found, offset, length);
    // The start of a long stdout or stderr is deallocated to save disk space, and reads as zeros.
    // We refuse such a range instead of returning them.
    const dropped = /\/work\/([^/]+\/)?std(out|err)$/.test(found)
      ? getDroppedBytes(found, piece.data)
      : 0;
    if (dropped <= offset) return piece;
    throw new MesozooError(
      'NO_FILE',
      `the first ${dropped} bytes of ${basename(found)} were dropped; mesozoo logs prints the rest`,
    );
  },

  async readFiles(
    roots: Roots,
    paths: readonly string[],
    length: number,
    mounts: Mounts = [],
  ): Promise<FileBatch> {
    const locate = await findDirectories(roots, paths, mounts);
    // Only `read` checks these for dropped output.
    const isOutput = (path: string) => /^std(out|err)$/.test(basename(path));
    const found = paths.map((path) => (isOutput(path) ? undefined : locate(path)));
    return readWholeFiles(found, Math.min(length, limits.rawChunkBytes));
  },

  readAnywhere: readChunk,
  listSandbox,
  readSandbox,

  /**
   * Returns the path itself if it exists in the first root; otherwise expands it as a glob. A regular
   * file has its `entry`, which spares the caller a `list` of each.
   */
  async match(roots: Roots, pattern: string): Promise<{ path: string; entry?: FileEntry }[]> {
    if (await lstat(join(roots[0]!, pattern)).catch(() => false)) return [{ path: pattern }];
    const paths: string[] = [];
    for await (const path of glob(pattern, { cwd: roots[0]! }))
      if (paths.push(path) > limits.artifactFilesPerTask) break;
    const invalid = await findInvalidMatch(roots[0]!, pattern);
    if (invalid !== undefined) throw new MesozooError('NO_FILE', `${invalid}: ${NOT_UTF8}`);
    const locate = await findDirectories(roots, paths);
    return paths.map((path) => {
      const onHost = locate(path);
      const found = onHost === undefined ? undefined : tryRead(() => lstatSync(onHost));
      return found?.isFile() ? { path, entry: toFileEntry(basename(path), found) } : { path };
    });
  },

  /** Appends to an existing regular file. A path such as /dev/stderr would not be the task's here. */
  async append(path: string, text: string): Promise<void> {
    const file = await open(path, constants.O_WRONLY | constants.O_APPEND | constants.O_NONBLOCK);
    try {
      if ((await file.stat()).isFile()) await file.write(text);
    } finally {
      await file.close();
    }
  },

  /**
   * Rejects if a write to this file would fail. The kernel reports write errors only to the writer,
   * so a trial write is made.
   */
  async probe(path: string, hasFailed: boolean): Promise<void> {
    await access(path, constants.W_OK);
    const found = await stat(path);
    if (found.isDirectory()) throw new MesozooError('NO_FILE', 'it is a directory');
    const real = await realpath(path);
    // This device rejects every write as a full disk does, and has no directory for the trial
    // below.
    if (real === '/dev/full') await writeFile(real, '\n');
    if (!found.isFile()) return;
    const { bavail, bsize } = await statfs(real);
    // statfs does not show quotas, so always try after a failed task.
    if (!hasFailed && bavail * bsize > LOW_SPACE_BYTES) return;
    const beside = join(dirname(real), `.mesozoo-probe-${randomUUID()}`);
    try {
      await writeFile(beside, new Uint8Array(PROBE_BYTES), { flag: 'wx' });
    } catch (error) {
      // Another error says nothing about the file: the account may be allowed to write it, but not
      // to create one beside it.
      if (isFull(error)) throw error;
    } finally {
      await rm(beside, { force: true });
    }
  },
};

export async function readChunk(path: string, offset: number, length: number): Promise<FileChunk> {
  // O_NONBLOCK: do not wait for the writer of a named pipe.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const found = await file.stat();
    if (!found.isFile()) throw new MesozooError('NO_FILE', 'it is not a regular file');
    const buffer = Buffer.allocUnsafeSlow(Math.max(0, Math.min(length, found.size - offset)));
    countMovedBytes(buffer.length);
    const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
    const data = buffer.subarray(0, bytesRead);
    return { data, crc32: crc32(data), size: found.size, modifiedAtMs: found.mtimeMs };
  } finally {
    await file.close();
  }
}

async function find(roots: Roots, path: string, mounts: Mounts = []): Promise<string> {
  for (const candidate of listCandidates(roots, path, mounts)) {
    const real = await realpath(candidate).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
    });
    if (real === undefined) continue;
    if (await isInside(withVolumes(roots, mounts), real)) return real;
    throw new MesozooError('NO_FILE', "it is outside the task's directory, sandbox and volumes");
  }
  const rootExists = await stat(roots[0]!).catch(() => false);
  throw new MesozooError(
    'NO_FILE',
    rootExists ? 'there is no such file' : `${roots[0]} does not exist`,
  );
}

/**
 * Finds each directory of `paths` once, and returns a function that gives a path on the host, unless
 * its directory was not found. The caller may block there, since the directory has just answered.
 */
async function findDirectories(roots: Roots, paths: readonly string[], mounts: Mounts = []) {
  const directories = new Map<string, string | undefined>();
  for (const directory of new Set(paths.map(dirname)))
    directories.set(directory, await find(roots, directory, mounts).catch(() => undefined));
  return (path: string): string | undefined => {
    const directory = directories.get(dirname(path));
    return directory && join(directory, basename(path));
  };
}

/**
 * Returns the host paths that `path` may mean. A volume replaces whatever is at its path in the
 * sandbox: an empty mount point for a container, and nothing once the sandbox has been removed.
 */
export function listCandidates(roots: Roots, path: string, mounts: Mounts): string[] {
  const sandbox = roots.at(-1)!;
  return roots.map((root) => {
    const full = resolve(root, path);
    // A volume may be inside another.
    for (const mount of mounts.toSorted((a, b) => b.path.length - a.path.length)) {
      const target = resolve(sandbox, mount.path);
      if (`${full}/`.startsWith(`${target}/`)) return mount.directory + full.slice(target.length);
    }
    return full;
  });
}

function withVolumes(roots: Roots, mounts: Mounts): Roots {
  return [...roots, ...mounts.map(({ directory }) => directory)];
}

async function isInside(roots: Roots, real: string): Promise<boolean> {
  const reals = await Promise.all(roots.map((root) => realpath(root).catch(() => root)));
  return reals.some((root) => join(real, '/').startsWith(join(root, '/')));
}

async function statEntry(roots: Roots, directory: string, name: string): Promise<FileEntry> {
  const path = join(directory, name);
  try {
    const linkStats = await lstat(path);
    if (!linkStats.isSymbolicLink()) return toFileEntry(name, linkStats);
    // Follow only links to files; links to directories may form cycles.
    const target = await find(roots, path).then(
      (real) => stat(real),
      () => linkStats,
    );
    return toFileEntry(name, target.isFile() ? target : linkStats);
  } catch (error) {
    // The task has removed the entry since the listing.
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return toOtherEntry(name);
    return toOtherEntry(name, toFileError(error).message);
  }
}

function toOtherEntry(name: string, error?: string): FileEntry {
  const zeros = { bytes: 0, modifiedAtMs: 0, inode: 0, createdAtMs: 0, mode: 0 };
  return { name, kind: 'other', ...zeros, ...(error !== undefined && { error }) };
}

function toFileEntry(name: string, found: Stats): FileEntry {
  const { mtimeMs: modifiedAtMs, birthtimeMs: createdAtMs, ino: inode } = found;
  const fields = { name, bytes: 0, modifiedAtMs, inode, createdAtMs, mode: found.mode & 0o777 };
  if (found.isFile()) return { ...fields, kind: 'file', bytes: found.size };
  return { ...fields, kind: found.isDirectory() ? 'directory' : 'other' };
}

/** What is done with the rights of a task's account, in a process of that account (reader-main.ts). */
import { randomUUID } from 'node:crypto';
import { constants, type Stats } from 'node:fs';
import {
  access,
  glob,
  lstat,
  open,
  readdir,
  realpath,
  rm,
  stat,
  statfs,
  writeFile,
} from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { crc32 } from 'node:zlib';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { FileEntry, FilePiece, FileReplies } from '../../../protocol/tasks/spec/task-files.ts';
import { droppedBytes } from '../processes/sandbox/output-file.ts';
import { directoryPrint, removeMark } from './directory-marks.ts';
import { isFull } from './failures.ts';
import { listSandbox, readSandbox } from './sandbox-reading.ts';

/** The task's directory, if it has one, and its sandbox: a path is looked for in this order. */
type Roots = readonly string[];

/** File systems refuse writes before their last block is gone. */
const LITTLE_ROOM_BYTES = 64 * 1024 * 1024;
const PROBE_BYTES = 4096;

/** Each rejects with NO_FILE, or with what the system says. */
export const reading = {
  directoryPrint,
  removeMark,

  async list(roots: Roots, path: string, after = ''): Promise<FileReplies['list']> {
    const found = await find(roots, path);
    const entry = entryOf(basename(path), await stat(found));
    if (entry.kind !== 'directory') return { entry, entries: [], more: false };
    const names = (await readdir(found)).filter((name) => name > after).sort();
    const page = names.slice(0, limits.listPage);
    const entries = await Promise.all(page.map((name) => entryIn(roots, found, name)));
    return { entry, entries, more: page.length < names.length };
  },

  async read(roots: Roots, path: string, offset: number, length: number): Promise<FilePiece> {
    const found = await find(roots, path);
    const piece = await readPiece(found, offset, length);
    const dropped = /\/work\/std(out|err)$/.test(found) ? droppedBytes(found, piece.data) : 0;
    if (dropped <= offset) return piece;
    throw new MesozooError(
      'NO_FILE',
      `the first ${dropped} bytes of ${basename(found)} were dropped; mesozoo logs prints the rest`,
    );
  },

  readAnywhere: readPiece,
  listSandbox,
  readSandbox,

  /** The path itself, where there is such a file; else those that its `*` and `?` stand for. */
  async match(directory: string, path: string): Promise<string[]> {
    if (await lstat(join(directory, path)).catch(() => false)) return [path];
    const found: string[] = [];
    for await (const each of glob(path, { cwd: directory }))
      if (found.push(each) > limits.madeFilesPerTask) break;
    return found;
  },

  /** Rejects as a write to this file would. The kernel tells a failed write to nobody but the writer, so one is tried. */
  async probe(path: string, hasFailed: boolean): Promise<void> {
    await access(path, constants.W_OK);
    const found = await stat(path);
    if (found.isDirectory()) throw new MesozooError('NO_FILE', 'it is a directory');
    const real = await realpath(path);
    if (real === '/dev/full') await writeFile(real, '\n');
    if (!found.isFile()) return;
    const { bavail, bsize } = await statfs(real);
    // A quota is not seen here.
    if (!hasFailed && bavail * bsize > LITTLE_ROOM_BYTES) return;
    const beside = join(dirname(real), `.mesozoo-probe-${randomUUID()}`);
    try {
      await writeFile(beside, new Uint8Array(PROBE_BYTES), { flag: 'wx' });
    } catch (error) {
      if (isFull(error)) throw error;
    } finally {
      await rm(beside, { force: true });
    }
  },
};

export async function readPiece(path: string, offset: number, length: number): Promise<FilePiece> {
  // O_NONBLOCK: nobody waits for the writer of a named pipe.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const found = await file.stat();
    if (!found.isFile()) throw new MesozooError('NO_FILE', 'it is no regular file');
    const buffer = Buffer.alloc(Math.max(0, Math.min(length, found.size - offset)));
    const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
    const data = buffer.subarray(0, bytesRead);
    return { data, crc32: crc32(data), size: found.size, modifiedAtMs: found.mtimeMs };
  } finally {
    await file.close();
  }
}

async function find(roots: Roots, path: string): Promise<string> {
  for (const root of roots) {
    const real = await realpath(resolve(root, path)).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'ENOENT') throw error;
    });
    if (real === undefined) continue;
    if (await isInside(roots, real)) return real;
    throw new MesozooError(
      'NO_FILE',
      'it lies outside of the directory and the sandbox of the task',
    );
  }
  const isKept = await stat(roots[0]!).catch(() => false);
  throw new MesozooError(
    'NO_FILE',
    isKept ? 'there is no such file' : `${roots[0]} is not there (any more)`,
  );
}

async function isInside(roots: Roots, real: string): Promise<boolean> {
  const reals = await Promise.all(roots.map((root) => realpath(root).catch(() => root)));
  return reals.some((root) => join(real, '/').startsWith(join(root, '/')));
}

async function entryIn(roots: Roots, directory: string, name: string): Promise<FileEntry> {
  const path = join(directory, name);
  try {
    const own = await lstat(path);
    if (!own.isSymbolicLink()) return entryOf(name, own);
    // Links to directories may go round in circles.
    const target = await find(roots, path).then(
      (real) => stat(real),
      () => own,
    );
    return entryOf(name, target.isFile() ? target : own);
  } catch {
    return { name, kind: 'other', bytes: 0, modifiedAtMs: 0, inode: 0, createdAtMs: 0, mode: 0 };
  }
}

function entryOf(name: string, found: Stats): FileEntry {
  const { mtimeMs: modifiedAtMs, birthtimeMs: createdAtMs, ino: inode } = found;
  const facts = { name, bytes: 0, modifiedAtMs, inode, createdAtMs, mode: found.mode & 0o777 };
  if (found.isFile()) return { ...facts, kind: 'file', bytes: found.size };
  return { ...facts, kind: found.isDirectory() ? 'directory' : 'other' };
}

/** Reads a local directory as a source. Only hashes stay in memory, so an upload reads again. */
import { isUtf8 } from 'node:buffer';
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readlinkSync,
  readSync,
  realpathSync,
  type Stats,
  statSync,
} from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { hashObject } from '#actors/shared/source-batches.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  CHUNK_BYTES,
  getChunkBytes,
  type ObjectHash,
  objectTypes,
} from '#protocol/sources/objects.ts';
import { type BuiltSource, buildSource, type SourceItem } from '#protocol/sources/tree.ts';
import { countMovedBytes } from '#runtime/process/v8-flags.ts';
import { HashCache, toStamp } from './hash-cache.ts';
import { type Environment, IGNORE_FILE, listSource } from './list.ts';
import { formatBytes, formatCount } from './sizes.ts';

export interface Snapshot extends BuiltSource {
  /** The real path of the directory. */
  readonly root: string;
  /** The files and links, sorted by path. */
  readonly items: readonly Exclude<SourceItem, { kind: 'directory' }>[];
  readonly bytes: number;
  readonly withheld: readonly string[];
}

export interface SnapshotOptions {
  readonly env: Environment;
  readonly signal?: AbortSignal | undefined;
  /** Paths whose remembered hashes have proved wrong. */
  readonly distrusted?: ReadonlySet<string>;
  onProgress?(step: 'reading' | 'sending', doneBytes: number, totalBytes: number): void;
}

/** A file is not as it was a moment ago. Another snapshot may succeed. */
export class FileChangedError extends Error {
  readonly path: string;

  constructor(path: string) {
    super(`${path} has changed`);
    this.path = path;
  }
}

const NAMES_SHOWN = 5;
/** Synchronous reads are several times as fast, but the caller's event loop must get its turns. */
const SLICE_MS = 20;

/** Rejects with FileChangedError, BAD_ARGUMENT, PAYLOAD_TOO_LARGE or the file system's error. */
export async function takeSnapshot(directory: string, options: SnapshotOptions): Promise<Snapshot> {
  const { env, signal, distrusted, onProgress } = options;
  const found = statSync(directory, { throwIfNoEntry: false });
  if (found === undefined) throw new MesozooError('BAD_ARGUMENT', 'there is no such directory');
  if (!found.isDirectory())
    throw new MesozooError('BAD_ARGUMENT', 'this is a file: name its directory');
  const root = realpathSync(directory);
  const cache = new HashCache(root, env);
  const { paths, withheld } = await listSource(root, env);
  const { files, directories } = inspectPaths(root, paths.sort());
  const bytes = requireSize(files);

  const items: Snapshot['items'][number][] = [];
  let [doneBytes, sliceEndMs] = [0, performance.now() + SLICE_MS];
  for (const [path, stats] of files) {
    if (stats.isSymbolicLink()) {
      items.push({ path, kind: 'link', target: readLink(root, path) });
      continue;
    }
    let chunks = distrusted?.has(path) ? undefined : cache.get(path, stats);
    if (chunks === undefined) {
      const hashes: ObjectHash[] = [];
      for (const hash of hashChunks(root, path, stats)) {
        hashes.push(hash);
        if (performance.now() < sliceEndMs) continue;
        onProgress?.('reading', doneBytes + (hashes.length - 1) * CHUNK_BYTES, bytes);
        await setImmediate(undefined, { signal });
        sliceEndMs = performance.now() + SLICE_MS;
      }
      cache.set(path, stats, hashes);
      chunks = hashes;
    }
    doneBytes += stats.size;
    items.push({ path, kind: 'file', mode: stats.mode & 0o777, size: stats.size, chunks });
  }
  cache.save();
  return { ...buildSource([...items, ...directories], hashObject), root, items, bytes, withheld };
}

/** Yields the hashes of a file's chunks, and then throws if the file is no longer as in `stats`. */
export function* hashChunks(root: string, path: string, stats: Stats): Generator<ObjectHash> {
  const descriptor = openFile(root, path);
  try {
    for (let index = 0; index * CHUNK_BYTES < stats.size; index++)
      yield hashObject(readObject(descriptor, stats.size, index));
    if (toStamp(fstatSync(descriptor)) !== toStamp(stats)) throw new FileChangedError(path);
  } finally {
    closeSync(descriptor);
  }
}

/** Returns the object of one chunk. Throws FileChangedError unless it is as in the snapshot. */
export function readChunk(
  root: string,
  { path, size, chunks }: Extract<SourceItem, { kind: 'file' }>,
  index: number,
): Uint8Array {
  const descriptor = openFile(root, path);
  try {
    const object = readObject(descriptor, size, index);
    if (hashObject(object) !== chunks[index]) throw new FileChangedError(path);
    return object;
  } finally {
    closeSync(descriptor);
  }
}

/** The file may have been replaced by a link, or by a pipe that would block. */
function openFile(root: string, path: string): number {
  try {
    const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants;
    return openSync(`${root}/${path}`, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw code === 'ENOENT' || code === 'ELOOP' ? new FileChangedError(path) : error;
  }
}

/** The result is shorter than it should be if the file has shrunk. */
function readObject(descriptor: number, fileBytes: number, index: number): Uint8Array {
  const object = Buffer.allocUnsafe(1 + getChunkBytes(fileBytes, index));
  countMovedBytes(object.length);
  object[0] = objectTypes.chunk;
  let length = 1;
  for (let count = -1; count !== 0 && length < object.length; length += count) {
    const position = index * CHUNK_BYTES + length - 1;
    count = readSync(descriptor, object, length, object.length - length, position);
  }
  return object.subarray(0, length);
}

/** Keeps the files and links that exist. Git also lists files below what is a link by now. */
function inspectPaths(root: string, paths: readonly string[]) {
  const files = new Map<string, Stats>();
  const directories: SourceItem[] = [];
  const known = new Map<string, boolean>();
  const hasRealParent = (path: string): boolean => {
    if (!path.includes('/')) return true;
    return known.getOrInsertComputed(path.slice(0, path.lastIndexOf('/')), (parent) => {
      const stats = inspect(parent);
      if (!stats?.isDirectory()) return false;
      directories.push({ path: parent, kind: 'directory', mode: stats.mode & 0o777 });
      return true;
    });
  };
  const inspect = (path: string) => {
    if (!hasRealParent(path)) return undefined;
    const stats = lstatSync(`${root}/${path}`, { throwIfNoEntry: false });
    // Node has replaced the bytes that it could not decode, so the file only seems to be deleted.
    if (stats === undefined && path.includes('\ufffd')) throw refuseEncoding(`the name ${path}`);
    return stats;
  };
  for (const path of paths) {
    const stats = inspect(path);
    if (stats?.isFile() || stats?.isSymbolicLink()) files.set(path, stats);
    if (files.size > limits.sourceFiles) throw refuseCount(paths);
  }
  return { files, directories };
}

function readLink(root: string, path: string): string {
  const target = readlinkSync(`${root}/${path}`, 'buffer');
  if (!isUtf8(target)) throw refuseEncoding(`the target of ${path}`);
  return target.toString();
}

function refuseEncoding(subject: string): MesozooError {
  return new MesozooError('BAD_ARGUMENT', `${subject} is not UTF-8: rename or ignore it`);
}

/** Returns the size of all files. */
function requireSize(files: ReadonlyMap<string, Stats>): number {
  if (files.size === 0)
    throw new MesozooError('BAD_ARGUMENT', 'the directory has no files, or all are ignored');
  const sizes = [...files].flatMap(([path, stats]) =>
    stats.isFile() ? { path, amount: stats.size } : [],
  );
  const bytes = sizes.reduce((sum, { amount }) => sum + amount, 0);
  if (bytes <= limits.sourceBytes) return bytes;
  const excess = `its files have ${formatBytes(bytes)}, but the limit is ${formatBytes(limits.sourceBytes)}`;
  throw refuseExcess(`${excess}. The largest:`, sizes, formatBytes);
}

function refuseCount(paths: readonly string[]): MesozooError {
  const byDirectory = Map.groupBy(paths, (path) => /^[^/]+\//.exec(path)?.[0] ?? './');
  const counts = [...byDirectory].map(([path, { length }]) => ({ path, amount: length }));
  const excess = `it has more than ${formatCount(limits.sourceFiles)} files`;
  return refuseExcess(`${excess}. The most are in:`, counts, formatCount);
}

function refuseExcess(
  heading: string,
  parts: { path: string; amount: number }[],
  format: (amount: number) => string,
): MesozooError {
  const largest = parts.sort((a, b) => b.amount - a.amount).slice(0, NAMES_SHOWN);
  const lines = largest.map(({ path, amount }) => `${format(amount).padStart(12)}  ${path}`);
  const remedy = `List what the task does not need in .gitignore or ${IGNORE_FILE}`;
  return new MesozooError('PAYLOAD_TOO_LARGE', [heading, ...lines, remedy].join('\n'));
}

/**
 * Copies a file or directory from a task to this host. Each file is downloaded under a temporary
 * name and then renamed.
 */
import {
  lstatSync,
  mkdirSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FileEntry } from '#protocol/tasks/spec/task-files.ts';
import { toFileError } from '#runtime/agent/file-readers/file-errors.ts';
import {
  groupIntoBatches,
  type ReadChunk,
  readBatch,
  toCopyMode,
  type WholeFile,
} from '#runtime/agent/task-files/chunks.ts';
import { type FileRequester, forEachConcurrently } from '#runtime/agent/task-files/client.ts';
import { walk } from '#runtime/agent/task-files/walk.ts';
import { tryRead } from '#runtime/basics/try-read.ts';
import { continueFile, PartialFiles } from './partial-files.ts';
import { readOneVersion } from './read-one-version.ts';

const CONCURRENT_COPIES = 4;

export interface Source {
  readonly taskId: string;
  readonly requestFile: FileRequester;
  readonly path: string;
}
export type Entry = FileEntry & { readonly path: string };
export interface Copied {
  readonly path: string;
  readonly bytes: number;
}

/** Lists the source itself, then its descendants. */
export function listEntries({ requestFile, path }: Source, depth?: number): Promise<Entry[]> {
  return Array.fromAsync(
    walk((below, after) => requestFile({ do: 'list', path: below, after }), path, depth),
  );
}

/**
 * `target` is the new path of the source itself. Rejects with MesozooError. If the agent cannot read
 * an entry that it has listed, the others are still copied.
 */
export async function copyTo(
  source: Source,
  target: string,
  report: (text: string) => void,
): Promise<Copied[]> {
  // List everything before copying, because the target may be inside the source.
  const entries = await listEntries(source);
  if (entries[0]!.kind === 'other') throw new MesozooError('NO_FILE', 'not a regular file');
  const copied: Copied[] = [];
  const created = new Set<string>();
  const partialFiles = new Map<string, PartialFiles>();
  const getPartialFiles = (directory: string) =>
    partialFiles.getOrInsert(directory, new PartialFiles(directory));
  const copyEntry = async (entry: Entry, content?: WholeFile) => {
    const path = join(target, relative(source.path, entry.path));
    try {
      const directory = entry.kind === 'directory' ? path : dirname(path);
      if (!created.has(directory)) mkdirSync(directory, { recursive: true });
      created.add(directory);
      if (entry.kind === 'directory') return;
      if (!(await copyFile(source, entry, path, content, getPartialFiles)))
        report(`${entry.path} changed while it was being copied`);
      copied.push({ path, bytes: content?.data.length ?? entry.bytes });
    } catch (error) {
      throw toFileError(error, `not copied to ${path}`);
    }
  };
  for (const entry of entries)
    if (entry.kind === 'directory') await copyEntry(entry);
    else if (entry.kind === 'other')
      report(`skipping ${entry.path}: ${entry.error ?? 'not a regular file of the task'}`);
  const batches = groupIntoBatches(entries.filter(({ kind }) => kind === 'file'));
  await forEachConcurrently(batches, CONCURRENT_COPIES, async (batch) => {
    const paths = batch.map(({ path }) => path);
    const contents = await readBatch(batch, () => source.requestFile({ do: 'readFiles', paths }));
    for (const [at, entry] of batch.entries()) await copyEntry(entry, contents[at]);
  });
  const missing = entries.filter(({ error }) => error !== undefined).length;
  if (missing > 0)
    throw new MesozooError('NO_FILE', `the copy is incomplete: it lacks ${missing} of the names`);
  return copied;
}

/** Returns false if the file has changed since it was listed. Without `content`, it reads the file. */
async function copyFile(
  { requestFile, taskId }: Source,
  entry: Entry,
  target: string,
  content: WholeFile | undefined,
  getPartialFiles: (directory: string) => PartialFiles,
): Promise<boolean> {
  // Write through a symbolic link, as cp(1) does.
  const isLink = lstatSync(target, { throwIfNoEntry: false })?.isSymbolicLink();
  const path = (isLink && tryRead(() => realpathSync(target))) || target;
  let isUnchanged = (content ?? entry).modifiedAtMs === entry.modifiedAtMs;
  const read: ReadChunk = async (offset, length) => {
    const piece = await requestFile({ do: 'read', path: entry.path, offset, length });
    isUnchanged &&= piece.modifiedAtMs === entry.modifiedAtMs;
    return piece;
  };
  const existing = isLink === undefined ? undefined : tryRead(() => statSync(path));
  // On a shared file system the target may be the source itself. Replacing it would disconnect a
  // task that is still writing to it. An unrelated file on this host may have the same inode
  // number, so we also compare the birth time, or the mtime where there is no birth time.
  const hasSameAge =
    entry.createdAtMs > 0
      ? existing?.birthtimeMs === entry.createdAtMs
      : existing?.mtimeMs === entry.modifiedAtMs;
  if (existing?.ino === entry.inode && hasSameAge && existing.mtimeMs >= entry.modifiedAtMs)
    return true;
  const readFrom = (offset: number) => readOneVersion(read, offset, entry);
  // Do not replace a special file such as /dev/null.
  if (existing?.isFile() === false) {
    await writeFile(path, readFrom(0));
    return isUnchanged;
  }
  // Repeating the command resumes the download, unless the file has changed.
  const version = JSON.stringify([taskId, basename(path), entry]);
  const partialFiles = getPartialFiles(dirname(path));
  const part = partialFiles.getOwnPath(version);
  if (content !== undefined) writeFileSync(part, content.data, { mode: toCopyMode(entry.mode) });
  else {
    // Fail before creating the partial file if the source is unreadable.
    await read(0, 1);
    partialFiles.adopt(version);
    await continueFile(part, toCopyMode(entry.mode), readFrom).catch((error) => {
      // No later copy could resume it.
      if (!isUnchanged) rmSync(part, { force: true });
      throw error;
    });
  }
  renameSync(part, path);
  return isUnchanged;
}

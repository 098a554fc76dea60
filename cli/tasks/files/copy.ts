/** Copies a file or directory of a task to this machine. A file gets its name only when it is whole. */
import { createHash } from 'node:crypto';
import { mkdir, realpath, rename, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { FileEntry } from '../../../protocol/tasks/spec/task-files.ts';
import {
  type AskFiles,
  download,
  forEach,
  piecesOf,
  type ReadPiece,
} from '../../../runtime/agent/task-files/client.ts';
import { fileError } from '../../../runtime/agent/task-files/failures.ts';
import { walk } from '../../../runtime/agent/task-files/walk.ts';

const AT_ONCE = 4;

export interface Source {
  readonly taskId: string;
  readonly ask: AskFiles;
  readonly path: string;
}
export type Entry = FileEntry & { readonly path: string };
export interface Copied {
  readonly path: string;
  readonly bytes: number;
}

/** The source itself first. */
export function entriesOf({ ask, path }: Source, depth?: number): Promise<Entry[]> {
  return Array.fromAsync(
    walk((below, after) => ask({ do: 'list', path: below, after }), path, depth),
  );
}

/** `target` is what the source is to be called. Rejects with MesozooError. */
export async function copyTo(
  source: Source,
  target: string,
  note: (text: string) => void,
): Promise<Copied[]> {
  // All of them first: the target may lie in the source.
  const entries = await entriesOf(source);
  if (entries[0]!.kind === 'other') throw new MesozooError('NO_FILE', 'it is no regular file');
  const copied: Copied[] = [];
  await forEach(entries, AT_ONCE, async (entry) => {
    const path = join(target, relative(source.path, entry.path));
    if (entry.kind === 'other')
      return note(`${entry.path} is left out: it is no regular file of the task`);
    try {
      await mkdir(entry.kind === 'directory' ? path : dirname(path), { recursive: true });
      if (entry.kind === 'directory') return;
      if (!(await copyFile(source, entry, path)))
        note(`${entry.path} was written to while it was copied`);
      copied.push({ path, bytes: entry.bytes });
    } catch (error) {
      throw fileError(error, `not copied to ${path}`);
    }
  });
  return copied;
}

/** Says whether it has stayed as it was. */
async function copyFile({ ask, taskId }: Source, entry: Entry, target: string): Promise<boolean> {
  // A link is written through, as by cp(1).
  const path = await realpath(target).catch(() => target);
  let isUnchanged = true;
  const read: ReadPiece = async (offset, length) => {
    const piece = await ask({ do: 'read', path: entry.path, offset, length });
    isUnchanged &&= piece.modifiedAtMs === entry.modifiedAtMs;
    return piece;
  };
  const there = await stat(path).catch(() => undefined);
  // The very file, in a directory that both see: to replace it would cut off a task that still writes it.
  // Some file systems know no time of birth.
  const isAsOld =
    entry.createdAtMs > 0
      ? there?.birthtimeMs === entry.createdAtMs
      : there?.mtimeMs === entry.modifiedAtMs;
  if (there?.ino === entry.inode && isAsOld && there.mtimeMs >= entry.modifiedAtMs) return true;
  // /dev/null stays what it is.
  if (there?.isFile() === false) await writeFile(path, piecesOf(read, 0, entry.bytes));
  else {
    // The same command finds it again, unless the file has changed.
    const version = JSON.stringify([taskId, basename(path), entry]);
    const part = join(
      dirname(path),
      `.mesozoo-${createHash('sha256').update(version).digest('hex').slice(0, 16)}.part`,
    );
    // A file that may not be read leaves nothing behind.
    await read(0, 1);
    await download(part, entry, read);
    await rename(part, path);
  }
  return isUnchanged;
}

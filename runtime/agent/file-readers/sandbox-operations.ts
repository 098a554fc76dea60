/**
 * The reader operations behind the SandboxFiles port. They run in a process of the task's account.
 */
import type { Stats } from 'node:fs';
import { lstat, open, opendir, readFile, readlink, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import type { FileAccessError, SandboxEntry, SandboxPiece } from '#actors/ports/sandbox-files.ts';
import { limits } from '#protocol/core/limits.ts';
import { getDroppedBytes } from '../sandbox/output-file.ts';
import { O_PATH } from '../sandbox/task-directory.ts';
import { compareNames, decodeName, type ListedName } from './file-names.ts';

export function listSandbox(root: string, path: string) {
  return withFileInside<SandboxEntry[]>(root, path, async (fdPath, stats) => {
    if (!stats.isDirectory()) return [];
    const names: (ListedName & { readonly bytes: Buffer })[] = [];
    // Latin-1 preserves every byte of a name.
    for await (const { name } of await opendir(fdPath, { encoding: 'latin1' })) {
      const bytes = Buffer.from(name, 'latin1');
      if (names.push({ ...decodeName(bytes), bytes }) > limits.directoryEntriesListed)
        return { refused: 'crowded' };
    }
    const [owners, groups] = await Promise.all([readNames('/etc/passwd'), readNames('/etc/group')]);
    const entries: SandboxEntry[] = [];
    for (const { name, bytes: rawName } of names.sort(compareNames)) {
      const entryPath = Buffer.concat([Buffer.from(`${fdPath}/`), rawName]);
      const found = await lstat(entryPath).catch((error: NodeJS.ErrnoException) => {
        if (error.code === 'ENOENT') return undefined; // removed meanwhile
        throw error;
      });
      if (found === undefined) continue;
      const { mode, nlink: links, size: bytes, mtimeMs: modifiedAtMs, uid, gid } = found;
      const [owner, group] = [owners.get(uid) ?? String(uid), groups.get(gid) ?? String(gid)];
      entries.push({ name, mode, links, bytes, modifiedAtMs, owner, group });
    }
    return entries;
  });
}

export function readSandbox(root: string, path: string, from: number, length: number) {
  return withFileInside<SandboxPiece>(root, path, async (fdPath, stats) => {
    if (!stats.isFile()) return { refused: stats.isDirectory() ? 'directory' : 'special' };
    const { size } = stats;
    const isOutput = path === 'stdout' || path === 'stderr';
    const file = await open(fdPath);
    try {
      for (let offset = Math.min(from, size); ;) {
        const buffer = Buffer.alloc(Math.min(length, size - offset));
        const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
        const data = buffer.subarray(0, bytesRead);
        const dropped = isOutput ? getDroppedBytes(join(root, path), data) : 0;
        if (dropped <= offset) return { data, offset, size };
        offset = Math.min(dropped, size);
      }
    } finally {
      await file.close();
    }
  });
}

/**
 * Checks the file's location only after obtaining a descriptor. A task could otherwise swap a link
 * between check and use, and a container task's account may be able to read more of the host than
 * the task can see.
 */
async function withFileInside<Result>(
  root: string,
  path: string,
  use: (fdPath: string, stats: Stats) => Promise<Result | FileAccessError>,
): Promise<Result | FileAccessError> {
  try {
    const file = await open(join(root, path), O_PATH);
    try {
      const fdPath = `/proc/self/fd/${file.fd}`;
      const isInside = `${await readlink(fdPath)}/`.startsWith(`${await realpath(root)}/`);
      return isInside ? await use(fdPath, await file.stat()) : { refused: 'outside' };
    } finally {
      await file.close();
    }
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (['EACCES', 'EPERM'].includes(code)) return { refused: 'denied' };
    if (['ENOENT', 'ENOTDIR', 'ELOOP', 'ENAMETOOLONG'].includes(code))
      return { refused: 'missing' };
    throw error;
  }
}

/** Maps ids to names, from lines of the form `name:password:id:…`. */
async function readNames(path: string): Promise<Map<number, string>> {
  const lines = (await readFile(path, 'utf8').catch(() => '')).matchAll(
    /^([^:\n]+):[^:]*:(\d+):/gm,
  );
  return new Map([...lines].map(([, name, number]) => [Number(number), name!]));
}

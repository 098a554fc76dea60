/** The part of reading.ts behind the port SandboxFiles. It runs in a process of the task's account. */
import type { Stats } from 'node:fs';
import { lstat, open, opendir, readFile, readlink, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import type {
  FileRefusal,
  SandboxEntry,
  SandboxPiece,
} from '../../../actors/ports/sandbox-files.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { droppedBytes } from '../processes/sandbox/output-file.ts';

/** Holds on to a file without opening it, so no device or pipe notices. Node has no name for it. */
const O_PATH = 0o10000000;

export function listSandbox(root: string, path: string) {
  return within<SandboxEntry[]>(root, path, async (held, facts) => {
    if (!facts.isDirectory()) return [];
    const names: string[] = [];
    for await (const { name } of await opendir(held))
      if (names.push(name) > limits.directoryEntriesListed) return { refused: 'crowded' };
    const [owners, groups] = await Promise.all([namesIn('/etc/passwd'), namesIn('/etc/group')]);
    const entries: SandboxEntry[] = [];
    for (const name of names.sort()) {
      const found = await lstat(join(held, name)).catch((error: NodeJS.ErrnoException) => {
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
  return within<SandboxPiece>(root, path, async (held, facts) => {
    if (!facts.isFile()) return { refused: facts.isDirectory() ? 'directory' : 'special' };
    const { size } = facts;
    const isOutput = path === 'stdout' || path === 'stderr';
    const file = await open(held);
    try {
      for (let offset = Math.min(from, size); ; ) {
        const buffer = Buffer.alloc(Math.min(length, size - offset));
        const { bytesRead } = await file.read(buffer, 0, buffer.length, offset);
        const data = buffer.subarray(0, bytesRead);
        const dropped = isOutput ? droppedBytes(join(root, path), data) : 0;
        if (dropped <= offset) return { data, offset, size };
        offset = Math.min(dropped, size);
      }
    } finally {
      await file.close();
    }
  });
}

/**
 * Asks where the file lies only after it holds it: a task could swap a link between a look at the path and its use, and
 * one in a container has an account that may read more of the machine than the task sees.
 */
async function within<Result>(
  root: string,
  path: string,
  use: (held: string, facts: Stats) => Promise<Result | FileRefusal>,
): Promise<Result | FileRefusal> {
  try {
    const file = await open(join(root, path), O_PATH);
    try {
      const held = `/proc/self/fd/${file.fd}`;
      const isInside = `${await readlink(held)}/`.startsWith(`${await realpath(root)}/`);
      return isInside ? await use(held, await file.stat()) : { refused: 'outside' };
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

/** By number, from lines of the form `name:password:number:…`. */
async function namesIn(path: string): Promise<Map<number, string>> {
  const lines = (await readFile(path, 'utf8').catch(() => '')).matchAll(
    /^([^:\n]+):[^:]*:(\d+):/gm,
  );
  return new Map([...lines].map(([, name, number]) => [Number(number), name!]));
}

/** Reads what an image's user has written to a closed sandbox or volume, and the task's account cannot. */
import { constants, readFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { crc32 } from 'node:zlib';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FileChunk, FileEntry, FileReplies } from '#protocol/tasks/spec/task-files.ts';
import { isClosed } from '../../storage/traversable.ts';
import type { RunAsRoot } from '../host/run-as-root.ts';
import { decodeName, NOT_UTF8 } from './file-names.ts';
import { listCandidates, type Mounts, type Roots } from './operations.ts';

/** Returns undefined unless `path` is in a closed directory. The methods reject with NO_FILE. */
export function findClosedFile(runAsRoot: RunAsRoot, roots: Roots, path: string, mounts: Mounts) {
  const file = listCandidates(roots, path, mounts).at(-1)!;
  // Only the last root is the agent's choice.
  const directory = [roots.at(-1)!, ...mounts.map((one) => one.directory)].find(
    (one) => `${file}/`.startsWith(`${one}/`) && isClosed(dirname(one)),
  );
  if (directory === undefined) return undefined;
  const run = async (operation: string, from: string | number, count: number) => {
    const script = readFileSync(join(import.meta.dirname, 'closed-files.pl'), 'utf8');
    const args = [operation, `./${relative(directory, file)}`, `${from}`, `${count}`];
    const { status, output } = await runAsRoot(['perl', '-e', script, ...args], { directory });
    if (status !== 0) throw new MesozooError('NO_FILE', output.trim());
    return output.trim().split('\n');
  };
  return {
    async list(after = ''): Promise<FileReplies['list']> {
      const [own, ...entries] = (await run('list', after, limits.listPage + 1)).map(parseEntry);
      return {
        entry: { ...own!, name: basename(path) },
        entries: entries.slice(0, limits.listPage),
        more: entries.length > limits.listPage,
      };
    },
    async read(offset: number, length: number): Promise<FileChunk> {
      const [entry, content = ''] = await run('read', offset, length);
      const { bytes, modifiedAtMs } = parseEntry(entry!);
      const data = Buffer.from(content, 'hex');
      return { data, crc32: crc32(data), size: bytes, modifiedAtMs };
    },
  };
}

function parseEntry(line: string): FileEntry {
  const [hexName, ...numbers] = line.split(' ');
  const { name, isValid } = decodeName(Buffer.from(hexName!, 'hex'));
  const [mode = 0, bytes = 0, inode = 0, seconds = 0, nanoseconds = 0] = numbers.map(Number);
  const type = mode & constants.S_IFMT;
  const fields = {
    name,
    modifiedAtMs: seconds * 1000 + nanoseconds / 1e6,
    createdAtMs: 0,
    inode,
    mode: mode & 0o777,
  };
  if (!isValid) return { ...fields, kind: 'other', bytes: 0, error: NOT_UTF8 };
  if (type === constants.S_IFREG) return { ...fields, kind: 'file', bytes };
  return { ...fields, kind: type === constants.S_IFDIR ? 'directory' : 'other', bytes: 0 };
}

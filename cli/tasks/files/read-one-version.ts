import { crc32 } from 'node:zlib';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FileEntry } from '#protocol/tasks/spec/task-files.ts';
import { type ReadChunk, readChunks } from '#runtime/agent/task-files/chunks.ts';

/**
 * Yields a file's bytes from `from` up to its listed size, and then throws NO_FILE if they mix two
 * versions, as when a task replaces its checkpoint. A log that only grows is no such mix. Its time
 * changes too, so we tell the two apart by reading again.
 */
export async function* readOneVersion(
  read: ReadChunk,
  from: number,
  { bytes, modifiedAtMs }: Pick<FileEntry, 'bytes' | 'modifiedAtMs'>,
): AsyncGenerator<Uint8Array> {
  let hasChanged = false;
  const readAndCompare: ReadChunk = async (offset, length) => {
    const chunk = await read(offset, length);
    hasChanged ||= chunk.modifiedAtMs !== modifiedAtMs;
    return chunk;
  };
  let checksum = 0;
  for await (const data of readChunks(readAndCompare, from, bytes)) {
    checksum = crc32(data, checksum);
    yield data;
  }
  if (!hasChanged) return;
  // The bytes before `from` are of an earlier copy, and cannot be compared.
  if (from === 0 && (await readChecksum(read, bytes)) === checksum) return;
  throw new MesozooError('NO_FILE', 'the file was rewritten while it was being copied; try again');
}

async function readChecksum(read: ReadChunk, bytes: number): Promise<number> {
  let checksum = 0;
  for await (const data of readChunks(read, 0, bytes)) checksum = crc32(data, checksum);
  return checksum;
}

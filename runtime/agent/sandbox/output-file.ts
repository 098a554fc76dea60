/**
 * Reads a task's stdout or stderr file. The task owns the directory, so links and special files in
 * their place are rejected.
 */
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readlinkSync,
  readSync,
} from 'node:fs';
import { getDroppedRecordPath } from './layout.ts';

/** If rotation has dropped the bytes at `offset`, the result starts at `from` instead. */
export function readOutputFile(
  path: string,
  offset: number,
  length: number,
): { readonly bytes: Uint8Array; readonly size: number; readonly from?: number } | undefined {
  const chunk = readChunk(path, offset, length);
  const from = chunk === undefined ? 0 : getDroppedBytes(path, chunk.bytes);
  if (from <= offset) return chunk;
  const later = readOutputFile(path, from, length);
  return later && { from, ...later };
}

/**
 * Returns the length of the hole that rotation punched at the start of an output file
 * (../rotation/rotator.pl), if it can affect the `bytes` just read. A hole reads as zeros and is
 * recorded before it is punched, so it is never mistaken for output.
 */
export function getDroppedBytes(path: string, bytes: Uint8Array): number {
  if (!Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(0)) return 0;
  try {
    const dropped = Number(readlinkSync(getDroppedRecordPath(path)));
    // A smaller size means that the task has truncated the file since.
    return dropped <= lstatSync(path).size ? dropped : 0;
  } catch {
    return 0;
  }
}

function readChunk(
  path: string,
  offset: number,
  length: number,
): { readonly bytes: Uint8Array; readonly size: number } | undefined {
  let descriptor: number;
  try {
    // O_NONBLOCK: a named pipe in place of the file must not block the agent.
    descriptor = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  } catch {
    return undefined;
  }
  try {
    const stat = fstatSync(descriptor);
    if (!stat.isFile()) return undefined;
    const count = Math.max(0, Math.min(length, stat.size - offset));
    const bytes = new Uint8Array(count);
    const read = count === 0 ? 0 : readSync(descriptor, bytes, 0, count, offset);
    return { bytes: bytes.subarray(0, read), size: stat.size };
  } finally {
    closeSync(descriptor);
  }
}

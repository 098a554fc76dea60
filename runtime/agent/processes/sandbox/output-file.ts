/** Reads what a task has written. The task owns the directory: what it may have put there instead is not followed. */
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readlinkSync,
  readSync,
} from 'node:fs';
import { basename, join } from 'node:path';

/** With `from` where what was asked for has been dropped: the piece begins there. */
export function readOutputFile(
  path: string,
  offset: number,
  length: number,
): { readonly bytes: Uint8Array; readonly size: number; readonly from?: number } | undefined {
  const piece = readPiece(path, offset, length);
  const from = piece === undefined ? 0 : droppedBytes(path, piece.bytes);
  if (from <= offset) return piece;
  const later = readOutputFile(path, from, length);
  return later && { from, ...later };
}

/**
 * How much of the beginning of an output is a hole (../rotation/rotator.pl), as far as that concerns a piece which has just
 * been read. A hole reads as zeros and is noted before it is cut, so none is taken for output.
 */
export function droppedBytes(path: string, bytes: Uint8Array): number {
  if (!Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(0)) return 0;
  try {
    const dropped = Number(readlinkSync(join(path, '../..', `${basename(path)}.dropped`)));
    // Else the task has emptied the file since.
    return dropped <= lstatSync(path).size ? dropped : 0;
  } catch {
    return 0;
  }
}

function readPiece(
  path: string,
  offset: number,
  length: number,
): { readonly bytes: Uint8Array; readonly size: number } | undefined {
  let descriptor: number;
  try {
    // O_NONBLOCK: a named pipe in its place must not stop the agent.
    descriptor = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  } catch {
    return undefined;
  }
  try {
    const stat = fstatSync(descriptor);
    if (!stat.isFile()) return undefined;
    const wanted = Math.max(0, Math.min(length, stat.size - offset));
    const bytes = new Uint8Array(wanted);
    const read = wanted === 0 ? 0 : readSync(descriptor, bytes, 0, wanted, offset);
    return { bytes: bytes.subarray(0, read), size: stat.size };
  } finally {
    closeSync(descriptor);
  }
}

/** Reads a task's stdout, stderr or report. Anything but a file of its account counts as missing. */
import { constants, fstatSync, lstatSync, readlinkSync, readSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { tryRead } from '../../basics/try-read.ts';
import { countMovedBytes } from '../../process/v8-flags.ts';
import { getDroppedRecordPath } from './layout.ts';
import { TaskDirectory } from './task-directory.ts';

/** If rotation has dropped the bytes at `offset`, the result starts at `from` instead. */
export function readOutputFile(
  path: string,
  offset: number,
  length: number,
): { readonly bytes: Uint8Array; readonly size: number; readonly from?: number } | undefined {
  const chunk = tryRead(() => readChunk(path, offset, length));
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

function readChunk(path: string, offset: number, length: number) {
  using directory = new TaskDirectory(dirname(path));
  const descriptor = directory.openFile(basename(path), constants.O_RDONLY);
  const { size } = fstatSync(descriptor);
  const { buffer } = Buffer.allocUnsafeSlow(Math.max(0, Math.min(length, size - offset)));
  countMovedBytes(buffer.byteLength);
  const bytes = new Uint8Array(buffer);
  const count = bytes.length === 0 ? 0 : readSync(descriptor, bytes, 0, bytes.length, offset);
  return { bytes: bytes.subarray(0, count), size };
}

/** Writes buffers consecutively from file offset `at`, continuing after short writes. */
import { writev } from 'node:fs';
import { promisify } from 'node:util';

type Pieces = readonly Uint8Array[];

const writeVector = promisify(writev);

export async function writeFully(descriptor: number, at: number, pieces: Pieces): Promise<void> {
  for (let done = 0, bytes = sumByteLengths(pieces); done < bytes;)
    done += (await writeVector(descriptor, skipBytes(pieces, done), at + done)).bytesWritten;
}

export function sumByteLengths(pieces: Pieces): number {
  let bytes = 0;
  for (const piece of pieces) bytes += piece.length;
  return bytes;
}

/** Returns the buffers without their first `bytes` bytes. */
function skipBytes(pieces: Pieces, bytes: number): Pieces {
  if (bytes === 0) return pieces;
  let [index, rest] = [0, bytes];
  for (; rest >= pieces[index]!.length; index++) rest -= pieces[index]!.length;
  return [pieces[index]!.subarray(rest), ...pieces.slice(index + 1)];
}

/** Pieces of bytes into a file, one behind the other from byte `at` on: a single call may take only some of them. */
import { writev, writevSync } from 'node:fs';
import { promisify } from 'node:util';

type Pieces = readonly Uint8Array[];

const writeVector = promisify(writev);

export async function writeFully(descriptor: number, at: number, pieces: Pieces): Promise<void> {
  for (let done = 0, bytes = byteLengthOf(pieces); done < bytes; )
    done += (await writeVector(descriptor, behind(pieces, done), at + done)).bytesWritten;
}

export function writeFullyNow(descriptor: number, at: number, pieces: Pieces): void {
  for (let done = 0, bytes = byteLengthOf(pieces); done < bytes; )
    done += writevSync(descriptor, behind(pieces, done), at + done);
}

export function byteLengthOf(pieces: Pieces): number {
  let bytes = 0;
  for (const piece of pieces) bytes += piece.length;
  return bytes;
}

/** Without their first bytes. */
function behind(pieces: Pieces, bytes: number): Pieces {
  if (bytes === 0) return pieces;
  let [whole, rest] = [0, bytes];
  for (; rest >= pieces[whole]!.length; whole++) rest -= pieces[whole]!.length;
  return [pieces[whole]!.subarray(rest), ...pieces.slice(whole + 1)];
}

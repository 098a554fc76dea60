/**
 * Reads stdin, or a file that the user has named, only up to a limit. A file's size says nothing
 * about a pipe or a device, so reading itself stops. All functions throw BAD_ARGUMENT.
 */
import { closeSync, createReadStream, openSync, readSync } from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Platform } from './context.ts';

export interface InputLimit {
  readonly bytesMax: number;
  /** Ends the message about an input that is too long. */
  readonly remedy: string;
}

const PIECE_BYTES = 64 * 1024;

export function toInputLabel(path: string): string {
  return path === '-' ? 'stdin' : path;
}

/** `-` is stdin. */
export async function readInput(
  platform: Pick<Platform, 'openStdin'>,
  path: string,
  limit: InputLimit,
): Promise<Buffer> {
  const input = new BoundedInput(toInputLabel(path), limit);
  try {
    for await (const piece of path === '-' ? platform.openStdin() : createReadStream(path))
      if (!input.add(piece)) break;
  } catch (cause) {
    throw input.toReadError(cause);
  }
  return input.finish();
}

/** For the parsers of options and files, which cannot wait. `file` may be a descriptor. */
export function readInputSync(file: string | number, limit: InputLimit): Buffer {
  const input = new BoundedInput(file === 0 ? 'stdin' : String(file), limit);
  const buffer = Buffer.allocUnsafe(PIECE_BYTES);
  let opened: number | undefined;
  try {
    if (typeof file === 'string') opened = openSync(file, 'r');
    for (;;) {
      const count = readSync(opened ?? Number(file), buffer);
      if (count === 0 || !input.add(Buffer.from(buffer.subarray(0, count)))) break;
    }
  } catch (cause) {
    throw input.toReadError(cause);
  } finally {
    if (opened !== undefined) closeSync(opened);
  }
  return input.finish();
}

class BoundedInput {
  private readonly label: string;
  private readonly limit: InputLimit;
  private readonly pieces: Uint8Array[] = [];
  private bytes = 0;

  constructor(label: string, limit: InputLimit) {
    this.label = label;
    this.limit = limit;
  }

  /** Returns false once the limit is exceeded. */
  add(piece: Uint8Array): boolean {
    this.pieces.push(piece);
    this.bytes += piece.length;
    return this.bytes <= this.limit.bytesMax;
  }

  finish(): Buffer {
    const { bytesMax, remedy } = this.limit;
    if (this.bytes <= bytesMax) return Buffer.concat(this.pieces);
    const message = `${this.label} has more than ${bytesMax} bytes: ${remedy}`;
    throw new MesozooError('BAD_ARGUMENT', message);
  }

  toReadError(cause: unknown): MesozooError {
    const message = `${this.label} cannot be read: ${(cause as Error).message}`;
    return new MesozooError('BAD_ARGUMENT', message, { cause });
  }
}

/**
 * Encoding of an entry, the value of a slot: format (1 byte), the ballot that first proposed it, wall
 * time in milliseconds, number of operations, then each operation (operation-codec.ts) prefixed with
 * its length. The previous format has no ballot, which NO_BALLOT stands for.
 */

import { hasBallot } from '#formats/coord.ts';
import { assert, MesozooError } from '#protocol/core/errors.ts';
import { assertFormat, formatVersions } from '#protocol/core/formats.ts';
import { type Ballot, NO_BALLOT } from '#protocol/core/ids.ts';
import { ByteReader, ByteWriter, decodeError } from '../../codec/bytes.ts';
import { encodeFrames, type OperationFrames } from './operation-frames.ts';

/** Far in the future, yet small enough for differences of two times to be exact. */
const WALL_MS_MAX = 2 ** 48;

const entryWriter = new ByteWriter(64 * 1024);

/** `wallMs` is truncated to whole milliseconds. */
export function encodeEntry(
  wallMs: number,
  operations: readonly Uint8Array[],
  ballot = NO_BALLOT,
): Uint8Array {
  return encodeFramedEntry(wallMs, [encodeFrames(operations)], ballot);
}

/** Like `encodeEntry`, for operations that already have their length prefixes. */
export function encodeFramedEntry(
  wallMs: number,
  frames: readonly OperationFrames[],
  ballot = NO_BALLOT,
): Uint8Array {
  const whole = Math.floor(wallMs);
  assert(whole >= 0 && whole < WALL_MS_MAX, 'wall time is out of range');
  entryWriter.clear();
  entryWriter.u8(formatVersions.logEntry);
  entryWriter.varuint(ballot);
  entryWriter.varuint(whole);
  entryWriter.varuint(frames.reduce((sum, { count }) => sum + count, 0));
  entryWriter.reserve(frames.reduce((sum, { bytes }) => sum + bytes.length, 0));
  for (const { bytes } of frames) entryWriter.raw(bytes);
  return entryWriter.take();
}

export function readEntryHead(reader: ByteReader): {
  ballot: Ballot;
  wallMs: number;
  count: number;
} {
  const format = reader.u8();
  assertFormat('logEntry', format, 'an entry of the replicated log');
  const ballot = hasBallot(format) ? (reader.varuint() as Ballot) : NO_BALLOT;
  const wallMs = reader.varuint();
  if (wallMs >= WALL_MS_MAX) throw decodeError('the time is too large');
  const count = reader.varuint();
  if (count > reader.remaining) throw decodeError('unexpected end of data');
  return { ballot, wallMs, count };
}

/**
 * Returns whether the entry's framing is complete. A single operation may still be malformed.
 * Throws UNSUPPORTED_FORMAT, because a member that skipped what newer members apply would diverge.
 */
export function isEntryComplete(bytes: Uint8Array): boolean {
  const reader = new ByteReader(bytes);
  try {
    const { count } = readEntryHead(reader);
    for (let index = 0; index < count; index++) {
      const size = reader.varuint();
      if (size > reader.remaining) return false;
      reader.position += size;
    }
    return reader.remaining === 0;
  } catch (error) {
    if (error instanceof MesozooError && error.code === 'BAD_REQUEST') return false;
    throw error;
  }
}

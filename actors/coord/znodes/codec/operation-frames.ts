/**
 * Operations with length prefixes, concatenated exactly as in an entry. The leader can join the
 * frames from session owners without decoding single operations.
 */
import { ByteReader, ByteWriter } from '../../codec/bytes.ts';

export interface OperationFrames {
  readonly count: number;
  readonly bytes: Uint8Array;
}

const LENGTH_BYTES_MAX = 4;

const writer = new ByteWriter(64 * 1024);

export function encodeFrames(operations: readonly Uint8Array[]): OperationFrames {
  writer.clear();
  writer.reserve(operations.reduce((sum, { length }) => sum + LENGTH_BYTES_MAX + length, 0));
  for (let at = 0; at < operations.length; at++) writer.block(operations[at]!);
  return { count: operations.length, bytes: writer.take() };
}

/** Throws BAD_REQUEST if the last frame is truncated. */
export function countFrames(bytes: Uint8Array): number {
  const reader = new ByteReader(bytes);
  let count = 0;
  for (; reader.remaining > 0; count++) reader.skip(reader.varuint());
  return count;
}

/**
 * Splits off at most `countMax` operations and `bytesMax` bytes; a single operation may be larger.
 * Returns views of these and of the rest.
 */
export function splitFrames(
  { count, bytes }: OperationFrames,
  countMax: number,
  bytesMax: number,
): readonly [OperationFrames, OperationFrames] {
  if (count <= countMax && bytes.length <= bytesMax)
    return [
      { count, bytes },
      { count: 0, bytes: bytes.subarray(bytes.length) },
    ];
  const reader = new ByteReader(bytes);
  let taken = 0;
  let end = 0;
  while (taken < Math.min(count, countMax)) {
    reader.skip(reader.varuint());
    if (reader.position > bytesMax && taken > 0) break;
    taken += 1;
    end = reader.position;
  }
  return [
    { count: taken, bytes: bytes.subarray(0, end) },
    { count: count - taken, bytes: bytes.subarray(end) },
  ];
}

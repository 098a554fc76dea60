/**
 * The bytes of an entry, which is what a slot holds: format (1 byte), wall time in whole ms, number of operations, then each
 * (operation-codec.ts) with its length before it.
 */
import { assert, MesozooError } from '../../../../protocol/core/errors.ts';
import { ByteReader, ByteWriter, unreadable } from '../../codec/bytes.ts';
import type { Span } from '../../codec/span.ts';
import { skipToNewPath } from './operation-codec.ts';
import { framesOf, type OperationFrames } from './operation-frames.ts';

const ENTRY_FORMAT = 1;
/** Beyond any year that matters, and small enough for the differences of two times to be exact. */
const WALL_MS_MAX = 2 ** 48;

const entryWriter = new ByteWriter(64 * 1024);

/** `wallMs` is cut to whole milliseconds. */
export function encodeEntry(wallMs: number, operations: readonly Uint8Array[]): Uint8Array {
  return encodeFramedEntry(wallMs, [framesOf(operations)]);
}

/** The same, of operations that have their lengths already. */
export function encodeFramedEntry(wallMs: number, frames: readonly OperationFrames[]): Uint8Array {
  const whole = Math.floor(wallMs);
  assert(whole >= 0 && whole < WALL_MS_MAX, 'the wall time is within bounds');
  entryWriter.clear();
  entryWriter.u8(ENTRY_FORMAT);
  entryWriter.varuint(whole);
  entryWriter.varuint(frames.reduce((sum, { count }) => sum + count, 0));
  entryWriter.room(frames.reduce((sum, { bytes }) => sum + bytes.length, 0));
  for (const { bytes } of frames) entryWriter.raw(bytes);
  return entryWriter.take();
}

/** Throws MesozooError BAD_REQUEST. The operations are views of `bytes`. */
export function decodeEntry(bytes: Uint8Array): {
  readonly wallMs: number;
  readonly operations: readonly Uint8Array[];
} {
  const reader = new ByteReader(bytes);
  const { wallMs, count } = readEntryHead(reader);
  const operations: Uint8Array[] = [];
  for (let index = 0; index < count; index++) operations.push(reader.block());
  reader.finish();
  return { wallMs, operations };
}

export function readEntryHead(reader: ByteReader): { wallMs: number; count: number } {
  if (reader.u8() !== ENTRY_FORMAT) throw unreadable('it is no entry');
  const wallMs = reader.varuint();
  if (wallMs >= WALL_MS_MAX) throw unreadable('the time is too large');
  const count = reader.varuint();
  if (count > reader.left) throw unreadable('it ends too early');
  return { wallMs, count };
}

/**
 * Whether its operations are all there; one of them may still be unreadable. On the way `newPath` is told where the paths
 * of single creates stand.
 */
export function surveyEntry(bytes: Uint8Array, newPath: PathVisitor): boolean {
  const reader = new ByteReader(bytes);
  try {
    const { count } = readEntryHead(reader);
    for (let index = 0; index < count; index++) {
      const size = reader.varuint();
      if (size > reader.left) return false;
      reader.end = reader.position + size;
      visitNewPath(reader, newPath);
      reader.position = reader.end;
      reader.end = bytes.length;
    }
    return reader.left === 0;
  } catch (error) {
    if (error instanceof MesozooError) return false;
    throw error;
  }
}

type PathVisitor = (span: Span, start: number, length: number) => void;

function visitNewPath(reader: ByteReader, visit: PathVisitor): void {
  try {
    if (!skipToNewPath(reader)) return;
    const length = reader.varuint();
    if (length <= reader.left) visit(reader.span, reader.position, length);
  } catch (error) {
    // It fails when its turn comes, and the others are carried out.
    if (!(error instanceof MesozooError)) throw error;
  }
}

/** Codecs of whole operations and entries. A coord reads and writes them piece by piece. */
import type { Ballot } from '#protocol/core/ids.ts';
import type { Operation } from '#protocol/znodes/operations.ts';
import { ByteReader } from '../../codec/bytes.ts';
import { readEntryHead } from '../codec/entry-codec.ts';
import { encodeTagged, readOperation } from '../codec/operation-codec.ts';

export function encodeOperation(operation: Operation): Uint8Array {
  return encodeTagged(operation, operation.tag);
}

export function decodeOperation(bytes: Uint8Array): Operation {
  return readOperation(new ByteReader(bytes));
}

/** Throws MesozooError BAD_REQUEST. The operations are views of `bytes`. */
export function decodeEntry(bytes: Uint8Array): {
  readonly ballot: Ballot;
  readonly wallMs: number;
  readonly operations: readonly Uint8Array[];
} {
  const reader = new ByteReader(bytes);
  const { ballot, wallMs, count } = readEntryHead(reader);
  const operations: Uint8Array[] = [];
  for (let index = 0; index < count; index++) operations.push(reader.block());
  reader.finish();
  return { ballot, wallMs, operations };
}

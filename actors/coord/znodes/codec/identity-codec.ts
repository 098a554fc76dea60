/** Encoding of an operation's identities, as one block. */
import type { Identity } from '#protocol/znodes/operations.ts';
import { EMPTY_VIEW } from '../../codec/byte-view.ts';
import { ByteReader, ByteWriter, decodeError } from '../../codec/bytes.ts';

const NO_IDENTITIES: readonly Identity[] = Object.freeze([]);

const blockWriter = new ByteWriter();

/** Caches the encoding of the last identities written. A client's identity list is immutable. */
let writtenIdentities: readonly Identity[] = NO_IDENTITIES;
let writtenBytes: Uint8Array = new Uint8Array();

export function writeIdentities(writer: ByteWriter, identities: readonly Identity[]): void {
  if (identities.length === 0) {
    writer.u8(0);
    return;
  }
  if (identities !== writtenIdentities) {
    blockWriter.clear();
    blockWriter.varuint(identities.length);
    for (const identity of identities) {
      blockWriter.string(identity.scheme);
      blockWriter.string(identity.id);
    }
    writtenIdentities = identities;
    writtenBytes = blockWriter.copy();
  }
  writer.block(writtenBytes);
}

/**
 * Caches the last identities read, with their encoding: a client's requests all carry the same
 * ones.
 */
let lastBytes = EMPTY_VIEW;
let lastIdentities: readonly Identity[] = NO_IDENTITIES;

export function readIdentities(reader: ByteReader): readonly Identity[] {
  const start = reader.position;
  if (lastBytes.length > 0 && reader.skipEqual(lastBytes)) return lastIdentities;
  const block = reader.block();
  if (block.length === 0) return NO_IDENTITIES;
  const inner = new ByteReader(block);
  const count = inner.varuint();
  if (count === 0 || count * 2 > inner.remaining) throw decodeError('unexpected end of data');
  const identities: Identity[] = [];
  for (let index = 0; index < count; index++)
    identities.push({ scheme: inner.string(), id: inner.string() });
  inner.finish();
  lastBytes = reader.copySince(start);
  lastIdentities = Object.freeze(identities);
  return identities;
}

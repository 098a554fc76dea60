/**
 * A pack is an immutable file with one batch of one owner's objects: the length of its header in
 * four bytes, the header, and the compressed batch. The last two are encrypted separately, so that
 * a start reads only the headers.
 */
import type { Random } from '#actors/ports/actor.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { anyText, bytes, integer, list, record, unpackChecked } from '#protocol/core/checks.ts';
import { pack } from '#protocol/core/codec.ts';
import { formatVersions, isSupported } from '#protocol/core/formats.ts';
import {
  decodeHashes,
  encodeHashes,
  type ObjectHash,
  objectTypes,
  toBytes,
} from '#protocol/sources/objects.ts';

const PREFIX_BYTES = 4;

export interface ObjectSummary {
  readonly hash: ObjectHash;
  /** With the type byte. */
  readonly bytes: number;
  readonly isChunk: boolean;
}

export interface PackHeader {
  readonly owner: string;
  /** In the order of the batch. */
  readonly objects: readonly ObjectSummary[];
}

const storedHeader = record({
  format: integer(),
  owner: anyText,
  hashes: bytes,
  sizes: list(integer()),
  types: bytes,
});

/** `batch` is the result of `compressBatch` for `objects`. */
export function encodePack(
  { seal, random }: { readonly seal: Seal; readonly random: Random },
  owner: string,
  objects: ReadonlyMap<ObjectHash, Uint8Array>,
  batch: Uint8Array,
): Uint8Array {
  const header = pack({
    format: formatVersions.sourcePack,
    owner,
    hashes: encodeHashes([...objects.keys()]),
    sizes: Array.from(objects.values(), ({ length }) => length),
    types: Buffer.from(Array.from(objects.values(), ([type]) => type!)),
  });
  const sealed = seal.sealBytes(header, random);
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(sealed.length);
  return Buffer.concat([prefix, sealed, seal.sealBytes(batch, random)]);
}

/**
 * `readStart` returns that many bytes from the start of the pack, or all. The result is undefined
 * if the pack is damaged, or has an unknown key or format.
 */
export function decodePackHeader(
  seal: Seal,
  readStart: (bytes: number) => Uint8Array | undefined,
): PackHeader | undefined {
  const start = readStart(getHeaderEnd(readStart(PREFIX_BYTES)));
  const opened = start && seal.unsealBytes(start.subarray(PREFIX_BYTES));
  const header = opened && unpackChecked(opened, storedHeader);
  if (header === undefined || !isSupported('sourcePack', header.format)) return undefined;
  const objects = decodeHashes(header.hashes).map((hash, at) => ({
    hash,
    bytes: header.sizes[at]!,
    isChunk: header.types[at] === objectTypes.chunk,
  }));
  return { owner: header.owner, objects };
}

/** Returns the batch in zstd, or undefined if the pack is damaged. */
export function decodePackBatch(seal: Seal, file: Uint8Array): Uint8Array | undefined {
  return seal.unsealBytes(file.subarray(getHeaderEnd(file)));
}

function getHeaderEnd(start: Uint8Array | undefined): number {
  if (start === undefined || start.length < PREFIX_BYTES) return 0;
  return PREFIX_BYTES + toBytes(start).readUInt32BE();
}

/**
 * The objects of a source, which form a Merkle tree as in git (docs/reference/streams.md#sources).
 * An object's first byte is its type, and its name is the SHA-256 of all its bytes. The decoders
 * accept only what is safe to create on a disk, and throw BAD_REQUEST otherwise.
 *
 * This file loads no schemas, because the command line imports it for every upload.
 */
import { MesozooError } from '../core/errors.ts';
import { limits } from '../core/limits.ts';

/** A SHA-256 in 64 lowercase hexadecimal digits. */
export type ObjectHash = string;
export type HashFunction = (object: Uint8Array) => ObjectHash;

export const HASH_BYTES = 32;
export const hashPattern = /^[0-9a-f]{64}$/;
/** Each chunk of a file has this size, except its last. An empty file has none. */
export const CHUNK_BYTES = 128 * 1024;
/** Enough for a listing with the largest file. */
export const OBJECT_BYTES_MAX = 384 * 1024;
/** Each object in a batch follows its length. */
export const BATCH_PREFIX_BYTES = 4;
const NAME_BYTES_MAX = 255;
const MODE_MAX = 0o777;

export const objectTypes = {
  /** A part of a file. */
  chunk: 0,
  /** The entries of a directory, or some of them. */
  listing: 1,
  /** The hashes of the listings of a large directory. */
  index: 2,
} as const;
const entryKinds = ['file', 'directory', 'link'] as const;

export interface FileContent {
  readonly kind: 'file';
  /** The nine permission bits. */
  readonly mode: number;
  readonly size: number;
  readonly chunks: readonly ObjectHash[];
}
export interface LinkContent {
  readonly kind: 'link';
  readonly target: string;
}
export interface DirectoryContent {
  readonly kind: 'directory';
  readonly mode: number;
  /** Of a listing or an index. */
  readonly hash: ObjectHash;
}
export type Entry = { readonly name: string } & (FileContent | LinkContent | DirectoryContent);

export function refuseSource(reason: string): MesozooError {
  return new MesozooError('BAD_REQUEST', `the source is not valid: ${reason}`);
}

export function encodeChunk(data: Uint8Array): Uint8Array {
  return Buffer.concat([Uint8Array.of(objectTypes.chunk), data]);
}

/** Returns a view of the chunk's data. */
export function decodeChunk(object: Uint8Array): Uint8Array {
  if (object[0] !== objectTypes.chunk) throw refuseSource('a file refers to a directory object');
  return object.subarray(1);
}

/** Returns the size of the data in chunk `index` of a file. */
export function getChunkBytes(fileBytes: number, index: number): number {
  return Math.min(CHUNK_BYTES, fileBytes - index * CHUNK_BYTES);
}

/** Fills one buffer, because a client encodes every entry for each submission. */
export function encodeEntry(entry: Entry): Uint8Array {
  const nameBytes = Buffer.byteLength(entry.name);
  validateEntry(entry, nameBytes);
  const encoded = Buffer.allocUnsafe(2 + nameBytes + measureContent(entry));
  encoded[0] = entryKinds.indexOf(entry.kind);
  encoded[1] = nameBytes;
  let at = 2 + encoded.write(entry.name, 2);
  if (entry.kind === 'link') {
    at = encoded.writeUInt16BE(Buffer.byteLength(entry.target), at);
    encoded.write(entry.target, at);
    return encoded;
  }
  at = encoded.writeUInt16BE(entry.mode, at);
  if (entry.kind === 'file') at = encoded.writeUInt32BE(entry.size, at);
  encoded.write(entry.kind === 'file' ? entry.chunks.join('') : entry.hash, at, 'hex');
  return encoded;
}

/** Returns the size of what follows an entry's name. */
function measureContent(entry: Entry): number {
  if (entry.kind === 'link') return 2 + Buffer.byteLength(entry.target);
  return entry.kind === 'file' ? 6 + entry.chunks.length * HASH_BYTES : 2 + HASH_BYTES;
}

/** `entries` are results of `encodeEntry`, in the order of `compareNames`. */
export function encodeListing(entries: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat([Uint8Array.of(objectTypes.listing), ...entries]);
}

export function decodeListing(object: Uint8Array): Entry[] {
  if (object[0] !== objectTypes.listing) throw refuseSource('a directory is not a listing');
  const reader = new Reader(object.subarray(1));
  const entries: Entry[] = [];
  while (!reader.isAtEnd) {
    const kind = entryKinds[reader.readNumber(1)];
    const nameBytes = reader.readNumber(1);
    const entry = readEntry(reader, kind, reader.readText(nameBytes));
    validateEntry(entry, nameBytes);
    requireOrder(entries.at(-1), entry);
    entries.push(entry);
  }
  return entries;
}

export function encodeIndex(listings: readonly ObjectHash[]): Uint8Array {
  return Buffer.concat([Uint8Array.of(objectTypes.index), encodeHashes(listings)]);
}

/** Returns the hashes that an object refers to, with repetitions. Validates any type of object. */
export function listReferences(object: Uint8Array): ObjectHash[] {
  if (object.length > OBJECT_BYTES_MAX)
    throw refuseSource(`an object has more than ${OBJECT_BYTES_MAX} bytes`);
  if (object[0] === objectTypes.chunk) return [];
  if (object[0] === objectTypes.index) return decodeHashes(object.subarray(1));
  return decodeListing(object).flatMap((entry) => {
    if (entry.kind === 'link') return [];
    return entry.kind === 'file' ? entry.chunks : entry.hash;
  });
}

/** Orders names by their UTF-8 bytes, which is the order of their code points. */
export function compareNames(one: string, other: string): number {
  for (let at = 0; at < one.length && at < other.length; at++)
    if (one[at] !== other[at]) return one.codePointAt(at)! - other.codePointAt(at)!;
  return one.length - other.length;
}

/** The strict order also rules out two entries with one name. */
export function requireOrder(earlier: Entry | undefined, later: Entry): void {
  if (earlier !== undefined && compareNames(earlier.name, later.name) >= 0)
    throw refuseSource(`the name ${JSON.stringify(later.name)} is repeated or out of order`);
}

/** Concatenates hashes, as requests and replies carry them. */
export function encodeHashes(hashes: readonly ObjectHash[]): Uint8Array {
  return Buffer.from(hashes.join(''), 'hex');
}

/** A JSON reply has its bytes in base64. */
export function decodeHashes(field: Uint8Array | string): ObjectHash[] {
  const bytes = toBytes(field);
  if (bytes.length % HASH_BYTES !== 0) throw refuseSource('a list of hashes is cut short');
  return Array.from({ length: bytes.length / HASH_BYTES }, (_, at) =>
    bytes.toString('hex', at * HASH_BYTES, (at + 1) * HASH_BYTES),
  );
}

/** Returns a view of a binary field, which is a text in base64 if the message was JSON. */
export function toBytes(field: Uint8Array | string): Buffer {
  return typeof field === 'string'
    ? Buffer.from(field, 'base64')
    : Buffer.from(field.buffer, field.byteOffset, field.length);
}

/** The result, before any compression, must not exceed `limits.sourceBatchBytes`. */
export function encodeBatch(objects: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat(
    objects.flatMap((object) => [encodeNumber(object.length, BATCH_PREFIX_BYTES), object]),
  );
}

/** Returns views of the objects, which are not validated. */
export function decodeBatch(batch: Uint8Array): Uint8Array[] {
  const reader = new Reader(batch);
  const objects: Uint8Array[] = [];
  while (!reader.isAtEnd) objects.push(reader.readBytes(reader.readNumber(BATCH_PREFIX_BYTES)));
  return objects;
}

/** Groups objects into batches that each fit into a message. Reads `objects` as it proceeds. */
export function* groupIntoBatches(objects: Iterable<Uint8Array>): Generator<Uint8Array[]> {
  let [batch, bytes] = [[] as Uint8Array[], 0];
  for (const object of objects) {
    const added = BATCH_PREFIX_BYTES + object.length;
    if (bytes + added > limits.sourceBatchBytes || batch.length === limits.sourceBatchObjects) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(object);
    bytes += added;
  }
  if (batch.length > 0) yield batch;
}

function readEntry(reader: Reader, kind: Entry['kind'] | undefined, name: string): Entry {
  if (kind === undefined) throw refuseSource('an entry has an unknown kind');
  if (kind === 'link') return { name, kind, target: reader.readText(reader.readNumber(2)) };
  const mode = reader.readNumber(2);
  if (kind === 'directory')
    return { name, kind, mode, hash: reader.readBytes(HASH_BYTES).toString('hex') };
  const size = reader.readNumber(4);
  const chunks = decodeHashes(reader.readBytes(Math.ceil(size / CHUNK_BYTES) * HASH_BYTES));
  return { name, kind, mode, size, chunks };
}

function validateEntry(entry: Entry, nameBytes: number): void {
  const refuse = (reason: string) => refuseSource(`${JSON.stringify(entry.name)} ${reason}`);
  if (/^\.{0,2}$|[/\0]/.test(entry.name) || nameBytes > NAME_BYTES_MAX)
    throw refuse('is not the name of a file');
  if (entry.kind === 'link') {
    if (/^$|\0/.test(entry.target) || Buffer.byteLength(entry.target) >= limits.pathBytes)
      throw refuse('is a link without a valid target');
  } else if (entry.mode > MODE_MAX) throw refuse('has a mode beyond the nine permission bits');
  if (entry.kind === 'file' && entry.size > limits.sourceBytes)
    throw refuse(`has more than ${limits.sourceBytes} bytes`);
}

function encodeNumber(value: number, bytes: number): Uint8Array {
  const encoded = Buffer.allocUnsafe(bytes);
  encoded.writeUIntBE(value, 0, bytes);
  return encoded;
}

const textDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

class Reader {
  private readonly bytes: Buffer;
  private at = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = toBytes(bytes);
  }

  get isAtEnd(): boolean {
    return this.at === this.bytes.length;
  }

  readBytes(count: number): Buffer {
    return this.bytes.subarray(this.advance(count), this.at);
  }

  readNumber(bytes: number): number {
    return this.bytes.readUIntBE(this.advance(bytes), bytes);
  }

  readText(count: number): string {
    const bytes = this.readBytes(count);
    try {
      return textDecoder.decode(bytes);
    } catch {
      throw refuseSource('a name or the target of a link is not UTF-8');
    }
  }

  /** Returns the position before the step. */
  private advance(count: number): number {
    if (this.at + count > this.bytes.length) throw refuseSource('an object or batch is cut short');
    this.at += count;
    return this.at - count;
  }
}

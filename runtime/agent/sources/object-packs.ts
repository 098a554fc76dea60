/**
 * The objects of one owner's sources in the cache. A fetch writes what it receives into new packs,
 * so that it creates and syncs few files. A pack has the objects, then the hash and the length of
 * each, and then their number.
 */
import { randomUUID } from 'node:crypto';
import { statSync } from 'node:fs';
import { hashObject } from '#actors/shared/source-batches.ts';
import { MIB } from '#protocol/core/units.ts';
import { HASH_BYTES, type ObjectHash } from '#protocol/sources/objects.ts';
import { tryRead } from '../../basics/try-read.ts';
import { getFileName, type Pins, type SourceCache } from './cache.ts';
import { isSliceOver, waitForSlice } from './time-slices.ts';

/** An interrupted fetch loses at most two packs. */
const PACK_BYTES = 8 * MIB;
const NUMBER_BYTES = 4;
const INDEX_ENTRY_BYTES = HASH_BYTES + NUMBER_BYTES;
/** Limits the memory of a fetch. It receives again what is only in the packs that were used earlier. */
const INDEXED_OBJECTS_MAX = 300_000;
/** Small objects would make a pack whose index takes long to read and to write. */
const PACK_OBJECTS = 4_096;

export interface ObjectLocation {
  readonly pack: string;
  readonly offset: number;
  readonly length: number;
}

export class ObjectPacks implements Disposable {
  private readonly cache: SourceCache;
  private readonly owner: string;
  private readonly pins: Pins;
  /** The packs that this fetch has written or found objects in. */
  private readonly used = new Set<string>();
  private readonly locations = new Map<ObjectHash, ObjectLocation>();
  private unwritten: { pack: string; objects: Map<ObjectHash, Uint8Array>; bytes: number };
  private written: Promise<void> = Promise.resolve();

  constructor(cache: SourceCache, owner: string) {
    this.cache = cache;
    this.owner = owner;
    this.pins = cache.pin();
    this.unwritten = this.beginPack();
  }

  /** Reads the indexes of the owner's packs. One that cannot be read counts as empty. */
  async load(): Promise<void> {
    for (const pack of this.cache.listObjectPacks(this.owner)) {
      if (this.locations.size >= INDEXED_OBJECTS_MAX) return;
      tryRead(() => this.loadIndex(pack));
      while (isSliceOver()) await waitForSlice();
    }
  }

  /** Once an object has been found, it stays in the cache until this is disposed of. */
  find(hash: ObjectHash): ObjectLocation | undefined {
    const location = this.locations.get(hash);
    if (location === undefined || this.used.has(location.pack)) return location;
    if (!this.cache.has(location.pack)) return undefined;
    this.markUsed(location.pack);
    return location;
  }

  /** Returns an object of an earlier fetch, unless it is missing or damaged. */
  read(hash: ObjectHash): Uint8Array | undefined {
    const found = this.find(hash);
    const object = found && tryRead(() => this.cache.read(found.pack, found.offset, found.length));
    return object && hashObject(object) === hash ? object : undefined;
  }

  /** Resolves when there is room for more. Rejects with the error of an earlier write. */
  async add(hash: ObjectHash, object: Uint8Array): Promise<void> {
    const { unwritten } = this;
    if (unwritten.objects.has(hash)) return;
    const { pack, bytes: offset } = unwritten;
    this.locations.set(hash, { pack, offset, length: object.length });
    unwritten.objects.set(hash, object);
    unwritten.bytes += object.length;
    if (unwritten.bytes < PACK_BYTES && unwritten.objects.size < PACK_OBJECTS) return;
    const earlier = this.written;
    // A failure stays in `written`, where the next pack or the last `flush` awaits it.
    this.flush().catch(() => undefined);
    await earlier;
  }

  /** Resolves when all added objects are on disk. */
  flush(): Promise<void> {
    const { pack, objects } = this.unwritten;
    if (objects.size === 0) return this.written;
    this.unwritten = this.beginPack();
    const index = Buffer.alloc(objects.size * INDEX_ENTRY_BYTES + NUMBER_BYTES);
    let at = 0;
    for (const [hash, { length }] of objects)
      at = index.writeUInt32BE(length, at + index.write(hash, at, 'hex'));
    index.writeUInt32BE(objects.size, at);
    const content = [...objects.values(), index];
    this.written = this.written.then(() => this.cache.write(pack, content));
    return this.written;
  }

  /** Call after `flush`. */
  listUsed(): string[] {
    return [...this.used].filter((pack) => this.cache.has(pack));
  }

  [Symbol.dispose](): void {
    this.pins[Symbol.dispose]();
  }

  private beginPack(): ObjectPacks['unwritten'] {
    const pack = getFileName(this.owner, randomUUID(), 'objects');
    this.markUsed(pack);
    return { pack, objects: new Map(), bytes: 0 };
  }

  private markUsed(pack: string): void {
    this.used.add(pack);
    this.pins.add(pack);
  }

  private loadIndex(pack: string): void {
    const end = statSync(this.cache.getPath(pack)).size - NUMBER_BYTES;
    const indexBytes = this.cache.read(pack, end, NUMBER_BYTES).readUInt32BE() * INDEX_ENTRY_BYTES;
    if (indexBytes > end) return;
    const index = this.cache.read(pack, end - indexBytes, indexBytes);
    for (let at = 0, offset = 0; at < index.length; at += INDEX_ENTRY_BYTES) {
      const hash = index.toString('hex', at, at + HASH_BYTES);
      const length = index.readUInt32BE(at + HASH_BYTES);
      this.locations.getOrInsert(hash, { pack, offset, length });
      offset += length;
    }
  }
}

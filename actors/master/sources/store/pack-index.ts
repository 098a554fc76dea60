/** The packs of one master, and in memory where each owner's objects are in them. */
import type { Random } from '#actors/ports/actor.ts';
import type { StoredAmount } from '#actors/ports/source-store.ts';
import type { Seal } from '#actors/shared/auth/seal.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { decompressBatch } from '#actors/shared/source-batches.ts';
import { assert } from '#protocol/core/errors.ts';
import type { ObjectHash } from '#protocol/sources/objects.ts';
import type { SourceTotals } from '#protocol/sources/tree.ts';
import { decodePackBatch, decodePackHeader, type ObjectSummary } from './pack-format.ts';

/** The methods throw DISK_FULL or DISK_FAILED. */
export interface PackFiles {
  list(): readonly { readonly name: string; readonly bytes: number }[];
  /** Reads the file, or its first `bytes`. Returns undefined if it is gone or the disk cannot read it. */
  read(name: string, bytes?: number): Uint8Array | undefined;
  /** The file is readable at once. After a crash it is whole or absent. */
  write(name: string, content: Uint8Array): void;
  /** Takes effect only once all earlier writes are durable, because they may replace the file. */
  remove(name: string): void;
}

export interface PackDeps {
  readonly files: PackFiles;
  readonly seal: Seal;
  readonly random: Random;
  readonly monotonicMs: () => number;
}

export interface Pack {
  readonly name: string;
  readonly owner: string;
  readonly bytes: number;
  /** Monotonic. Negative infinity for a pack that was found at the start, or made by a sweep. */
  readonly receivedAtMs: number;
  readonly objects: StoredObject[];
}

export interface StoredObject extends ObjectSummary {
  readonly pack: Pack;
  readonly position: number;
  /** The number of the last sweep that has found it needed. */
  keptBy: number;
}

export interface OwnerIndex {
  readonly packs: Set<Pack>;
  /** If several packs have an object, this is the newest copy. */
  readonly objects: Map<ObjectHash, StoredObject>;
  /** The directories that are known to be valid and complete. Emptied when an object goes. */
  readonly totals: Map<ObjectHash, SourceTotals>;
  bytes: number;
}

/** About 20 MB. An agent asks for objects roughly in the order in which they were uploaded. */
const CACHED_PACKS = 32;
const NAME_BYTES = 16;
/** A file takes whole blocks, so tiny packs must not look free. */
const BLOCK_BYTES = 4096;

export class PackIndex {
  readonly byOwner = new Map<string, OwnerIndex>();
  /** The names of the files that could not be read or decrypted. */
  readonly unreadable = new Set<string>();
  /** Set when a pack turns out to be damaged. The caller resets it. */
  hasLostObjects = false;
  private readonly deps: PackDeps;
  private readonly changedOwners = new Set<string>();
  private readonly cache = new BoundedMap<Pack, readonly Uint8Array[]>(CACHED_PACKS);

  /** Reads the header of every pack. */
  constructor(deps: PackDeps) {
    this.deps = deps;
    for (const { name, bytes } of deps.files.list()) {
      const header = decodePackHeader(deps.seal, (count) => deps.files.read(name, count));
      if (header === undefined) this.unreadable.add(name);
      else this.insert({ name, bytes, receivedAtMs: Number.NEGATIVE_INFINITY }, header);
    }
  }

  find(owner: string, hash: ObjectHash): StoredObject | undefined {
    return this.byOwner.get(owner)?.objects.get(hash);
  }

  /** Returns undefined if the object is missing, or turns out to be damaged. */
  read(owner: string, hash: ObjectHash): Uint8Array | undefined {
    const found = this.find(owner, hash);
    return found && this.load(found.pack)?.[found.position];
  }

  /** Returns all objects of the pack as a batch in zstd, or undefined if it turns out to be damaged. */
  readBatch(pack: Pack): Uint8Array | undefined {
    const file = this.deps.files.read(pack.name);
    const batch = file && decodePackBatch(this.deps.seal, file);
    if (batch !== undefined) return batch;
    // Its objects now count as missing, so another master or the next upload replaces them.
    this.forget(pack);
    this.unreadable.add(pack.name);
    this.hasLostObjects = true;
    return undefined;
  }

  /** Writes a result of `encodePack`. */
  add(file: Uint8Array, receivedAtMs: number): Pack {
    const { files, seal, random } = this.deps;
    const header = decodePackHeader(seal, (count) => file.subarray(0, count));
    assert(header !== undefined, 'a pack that is added can be decrypted');
    const name = Buffer.from(random.bytes(NAME_BYTES)).toString('hex');
    files.write(name, file);
    return this.insert({ name, bytes: file.length, receivedAtMs }, header);
  }

  remove(pack: Pack): void {
    this.forget(pack);
    this.deps.files.remove(pack.name);
  }

  /** Returns the amounts of the owners whose packs have changed since the last call. */
  takeAmounts(): Map<string, StoredAmount> {
    const amounts = new Map<string, StoredAmount>();
    for (const owner of this.changedOwners) {
      const { bytes = 0, objects } = this.byOwner.get(owner) ?? {};
      amounts.set(owner, { bytes, objects: objects?.size ?? 0 });
    }
    this.changedOwners.clear();
    return amounts;
  }

  clearCache(): void {
    this.cache.clear();
  }

  private load(pack: Pack): readonly Uint8Array[] | undefined {
    let objects = this.cache.get(pack);
    if (objects === undefined) {
      const batch = this.readBatch(pack);
      if (batch === undefined) return undefined;
      objects = decompressBatch(batch, 'zstd');
    }
    this.cache.delete(pack);
    this.cache.set(pack, objects);
    return objects;
  }

  private insert(
    file: Pick<Pack, 'name' | 'bytes' | 'receivedAtMs'>,
    { owner, objects }: { owner: string; objects: readonly ObjectSummary[] },
  ): Pack {
    const bytes = Math.ceil(file.bytes / BLOCK_BYTES) * BLOCK_BYTES;
    const pack: Pack = { ...file, bytes, owner, objects: [] };
    const index = this.byOwner.getOrInsertComputed(owner, () => ({
      packs: new Set(),
      objects: new Map(),
      totals: new Map(),
      bytes: 0,
    }));
    for (const [position, { hash, bytes, isChunk }] of objects.entries()) {
      const keptBy = index.objects.get(hash)?.keptBy ?? 0;
      const object = { hash, bytes, isChunk, pack, position, keptBy };
      pack.objects.push(object);
      index.objects.set(hash, object);
    }
    index.packs.add(pack);
    index.bytes += pack.bytes;
    this.changedOwners.add(owner);
    return pack;
  }

  private forget(pack: Pack): void {
    const index = this.byOwner.get(pack.owner);
    if (!index?.packs.delete(pack)) return;
    for (const object of pack.objects)
      if (index.objects.get(object.hash) === object) index.objects.delete(object.hash);
    index.totals.clear();
    index.bytes -= pack.bytes;
    if (index.packs.size === 0) this.byOwner.delete(pack.owner);
    this.cache.delete(pack);
    this.changedOwners.add(pack.owner);
  }
}

/**
 * The operations of the port `SourceStore`, synchronously on any `PackFiles`. A real master runs
 * them in a thread (runtime/storage/sources/), which also waits until a verified source is durable.
 */
import type {
  SourceName,
  SourceOperation,
  SourceOperations,
  SourceOutcome,
  SourceRequest,
  SourceResult,
} from '#actors/ports/source-store.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { compressBatch, decompressBatch, hashObject } from '#actors/shared/source-batches.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  BATCH_PREFIX_BYTES,
  decodeHashes,
  encodeHashes,
  groupIntoBatches,
  listReferences,
  type ObjectHash,
  objectTypes,
} from '#protocol/sources/objects.ts';
import { buildSource, type SourceItem, splitIntoChunks } from '#protocol/sources/tree.ts';
import { decodePackHeader, encodePack } from './pack-format.ts';
import { type Pack, type PackDeps, PackIndex, type StoredObject } from './pack-index.ts';
import { Sweep } from './sweep.ts';
import { verifySource } from './verify.ts';

/** The sources that agents are reading at the same time, without walking their trees again. */
const CACHED_MEMBER_SETS = 16;

export class PackStore implements SourceOperations {
  private readonly deps: PackDeps;
  private loaded: PackIndex | undefined;
  /** The owners of the index before `reset`, whose amounts the next outcome must correct. */
  private formerOwners: readonly string[] | undefined;
  private sweep: Sweep | undefined;
  private sweeps = 0;
  /** By source: objects that are known to belong to it. */
  private readonly members = new BoundedMap<string, Set<ObjectHash>>(CACHED_MEMBER_SETS);

  constructor(deps: PackDeps) {
    this.deps = deps;
  }

  run<Name extends SourceOperation>(name: Name, request: SourceRequest<Name>): SourceOutcome<Name> {
    try {
      const value = this[name](request as never) as SourceResult<Name>;
      return { value, ...this.takeChanges() };
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      return { error: error.toBody(), ...this.takeChanges() };
    }
  }

  /** Call when a write has failed later. The next operation reads the index from the files again. */
  reset(): void {
    this.formerOwners ??= [...(this.loaded?.byOwner.keys() ?? [])];
    this.loaded = undefined;
    this.sweep = undefined;
  }

  clearCaches(): void {
    this.loaded?.clearCache();
    this.members.clear();
  }

  findMissing({ owner, hashes }: SourceRequest<'findMissing'>): Uint8Array {
    return this.selectMissing(owner, decodeHashes(hashes));
  }

  put({ owner, batch, compression }: SourceRequest<'put'>): SourceResult<'put'> {
    const objects = decompressBatch(batch, compression);
    const references = new Set(objects.flatMap(listReferences));
    const added = this.selectNew(owner, objects);
    // A batch may have padding, with which the pack would not fit into a message.
    const isReusable =
      compression === 'zstd' &&
      added.size === objects.length &&
      batch.length <= limits.sourceBatchBytes;
    const pack = this.store(owner, added, isReusable ? batch : undefined);
    return { missing: this.selectMissing(owner, references), pack };
  }

  create({ owner, files }: SourceRequest<'create'>): string {
    const chunks: Uint8Array[] = [];
    const items = Object.entries(files).map(([path, text]): SourceItem => {
      const data = Buffer.from(text);
      const own = splitIntoChunks(data);
      chunks.push(...own);
      const mode = text.startsWith('#!') ? 0o755 : 0o644;
      return { path, kind: 'file', mode, size: data.length, chunks: own.map(hashObject) };
    });
    const { id, directories } = buildSource(items, hashObject);
    for (const objects of groupIntoBatches([...directories.values(), ...chunks]))
      this.store(owner, this.selectNew(owner, objects));
    return id;
  }

  importPack({ pack }: SourceRequest<'importPack'>): void {
    const header = decodePackHeader(this.deps.seal, (bytes) => pack.subarray(0, bytes));
    if (header === undefined)
      throw new MesozooError('BAD_REQUEST', 'a pack of another master cannot be decrypted');
    if (header.objects.some(({ hash }) => !this.index.find(header.owner, hash))) this.add(pack);
  }

  exportPack({ owner, hashes }: SourceRequest<'exportPack'>): Uint8Array | undefined {
    const present = [...new Set(decodeHashes(hashes))].flatMap(
      (hash) => this.index.find(owner, hash) ?? [],
    );
    const objects = this.readAll(owner, takeBatch(present));
    if (objects.size === 0) return undefined;
    return encodePack(this.deps, owner, objects, compressBatch([...objects.values()]));
  }

  verify(source: SourceName): SourceResult<'verify'> {
    this.sweep?.keep(source);
    const found = verifySource(this.index, source);
    if ('missing' in found) return { missing: encodeHashes(found.missing) };
    return { files: found.files, bytes: found.bytes };
  }

  read({ hashes, ...source }: SourceRequest<'read'>): SourceResult<'read'> {
    const { owner, id } = source;
    if ('missing' in this.verify(source)) return undefined;
    const wanted = decodeHashes(hashes).slice(0, limits.sourceBatchObjects);
    const members = this.members.get(`${id} ${owner}`) ?? new Set([id]);
    this.members.set(`${id} ${owner}`, members);
    const isMember = (hash: ObjectHash) => members.has(hash);
    // An agent reads from the root down, so it usually asks for what an earlier reply has named.
    if (!wanted.every(isMember) && !this.addAllMembers(owner, members)) return undefined;
    if (!wanted.every(isMember))
      throw new MesozooError('NOT_ALLOWED', `an object is not a part of the source ${id}`);
    const selected = takeBatch(wanted.map((hash) => this.index.find(owner, hash)!));
    const whole = findWholePack(selected);
    if (whole !== undefined) {
      const batch = this.index.readBatch(whole);
      return batch && { batch, count: selected.length };
    }
    const objects = this.readAll(owner, selected);
    if (selected.some(({ hash }) => !objects.has(hash))) return undefined;
    for (const object of objects.values())
      if (object[0] !== objectTypes.chunk)
        for (const hash of listReferences(object)) members.add(hash);
    const batch = compressBatch(selected.map(({ hash }) => objects.get(hash)!));
    return { batch, count: selected.length };
  }

  beginSweep(request: SourceRequest<'beginSweep'>): void {
    this.sweep = new Sweep(this.deps, this.index, { ...request, number: ++this.sweeps });
  }

  continueSweep(): boolean {
    // A step that throws ends the sweep.
    const { sweep } = this;
    this.sweep = undefined;
    if (sweep?.step()) this.sweep = sweep;
    return this.sweep !== undefined;
  }

  private get index(): PackIndex {
    this.loaded ??= new PackIndex(this.deps);
    return this.loaded;
  }

  private takeChanges(): Pick<SourceOutcome, 'amounts' | 'hasLostObjects'> {
    const { loaded, formerOwners } = this;
    const amounts = loaded?.takeAmounts() ?? new Map();
    for (const owner of formerOwners ?? []) amounts.getOrInsert(owner, { bytes: 0, objects: 0 });
    const hasLostObjects = formerOwners !== undefined || loaded?.hasLostObjects === true;
    this.formerOwners = undefined;
    if (loaded !== undefined) loaded.hasLostObjects = false;
    return { amounts, hasLostObjects };
  }

  private selectMissing(owner: string, hashes: Iterable<ObjectHash>): Uint8Array {
    const missing = [...hashes].filter((hash) => this.index.find(owner, hash) === undefined);
    return encodeHashes(missing.slice(0, limits.sourceHashesPerRequest));
  }

  private selectNew(owner: string, objects: readonly Uint8Array[]): Map<ObjectHash, Uint8Array> {
    const hashed = objects.map((object) => [hashObject(object), object] as const);
    return new Map(hashed.filter(([hash]) => this.index.find(owner, hash) === undefined));
  }

  private store(
    owner: string,
    objects: ReadonlyMap<ObjectHash, Uint8Array>,
    compressed?: Uint8Array,
  ): Uint8Array | undefined {
    if (objects.size === 0) return undefined;
    const batch = compressed ?? compressBatch([...objects.values()]);
    const pack = encodePack(this.deps, owner, objects, batch);
    this.add(pack);
    return pack;
  }

  private add(file: Uint8Array): void {
    const pack = this.index.add(file, this.deps.monotonicMs());
    this.sweep?.keepPack(pack);
  }

  /** Opens each pack once. Leaves out the objects that turn out to be damaged. */
  private readAll(owner: string, wanted: readonly StoredObject[]): Map<ObjectHash, Uint8Array> {
    const objects = new Map<ObjectHash, Uint8Array>();
    for (const group of Map.groupBy(wanted, ({ pack }) => pack).values())
      for (const { hash } of group) {
        const object = this.index.read(owner, hash);
        if (object !== undefined) objects.set(hash, object);
      }
    return objects;
  }

  /** Returns false if a directory turns out to be damaged. */
  private addAllMembers(owner: string, members: Set<ObjectHash>): boolean {
    // The iteration also visits what it adds.
    for (const hash of members) {
      if (this.index.find(owner, hash)?.isChunk) continue;
      const directory = this.index.read(owner, hash);
      if (directory === undefined) return false;
      for (const reference of listReferences(directory)) members.add(reference);
    }
    return true;
  }
}

/**
 * Returns the pack that has exactly these chunks, in this order. An agent that fetches a new source
 * asks for the client's batches, and their compression is most of the cost of a read.
 */
function findWholePack(objects: readonly StoredObject[]): Pack | undefined {
  const pack = objects[0]?.pack;
  const isSame = (object: StoredObject, at: number) => object.isChunk && object === objects[at];
  return pack?.objects.length === objects.length && pack.objects.every(isSame) ? pack : undefined;
}

/** Returns as many of the first objects as fit into a batch. */
function takeBatch(objects: readonly StoredObject[]): readonly StoredObject[] {
  let bytes = 0;
  const end = objects.findIndex((object, at) => {
    bytes += BATCH_PREFIX_BYTES + object.bytes;
    return bytes > limits.sourceBatchBytes || at === limits.sourceBatchObjects;
  });
  return end < 0 ? objects : objects.slice(0, end);
}

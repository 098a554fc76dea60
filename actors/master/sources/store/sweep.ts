/**
 * One mark and sweep of a master's packs, in steps between which the store serves other requests
 * (docs/design/sources.md#what-is-kept). Each step first marks what has become needed since.
 */
import type { SourceName } from '#actors/ports/source-store.ts';
import { compressBatch } from '#actors/shared/source-batches.ts';
import { limits } from '#protocol/core/limits.ts';
import { BATCH_PREFIX_BYTES, listReferences, type ObjectHash } from '#protocol/sources/objects.ts';
import { encodePack } from './pack-format.ts';
import type { Pack, PackDeps, PackIndex, StoredObject } from './pack-index.ts';

/** An upload has this long until its commit. After that, it may have to send objects again. */
export const UPLOAD_GRACE_MS = 3_600_000;
const MARKS_PER_STEP = 5000;
/** Packs below this part of a batch are merged, because every edit adds some. */
const SMALL_PACK_SHARE = 1 / 8;

export class Sweep {
  private readonly deps: PackDeps;
  private readonly index: PackIndex;
  private readonly number: number;
  private readonly isThorough: boolean;
  private readonly unmarked: SourceName[] = [];
  /** The owners who lack an object that is needed. */
  private readonly incomplete = new Set<string>();
  private readonly steps: Iterator<void>;

  /** `number` is higher than that of any earlier sweep of the index. */
  constructor(
    deps: PackDeps,
    index: PackIndex,
    options: { number: number; kept: readonly SourceName[]; isThorough: boolean },
  ) {
    this.deps = deps;
    this.index = index;
    this.number = options.number;
    this.isThorough = options.isThorough;
    for (const source of options.kept) this.keep(source);
    const old: Pack[] = [];
    for (const { packs } of index.byOwner.values())
      for (const pack of packs)
        if (deps.monotonicMs() - pack.receivedAtMs < UPLOAD_GRACE_MS) this.keepPack(pack);
        else old.push(pack);
    this.steps = this.sweep(old);
  }

  keep(source: SourceName): void {
    this.unmarked.push(source);
  }

  /** Keeps what the directories of an upload refer to, also in old packs. */
  keepPack({ owner, objects }: Pack): void {
    for (const { hash, isChunk } of objects) if (!isChunk) this.keep({ owner, id: hash });
  }

  /** Returns whether more remains. Throws DISK_FULL or DISK_FAILED. */
  step(): boolean {
    for (let count = 0; count < MARKS_PER_STEP; count++) {
      const next = this.unmarked.pop();
      if (next === undefined) return this.steps.next().done !== true;
      this.mark(next);
    }
    return true;
  }

  private mark({ owner, id }: SourceName): void {
    const object = this.index.find(owner, id);
    if (object === undefined) this.incomplete.add(owner);
    else if (object.keptBy !== this.number) {
      object.keptBy = this.number;
      if (object.isChunk) return;
      const directory = this.index.read(owner, id);
      if (directory === undefined) this.incomplete.add(owner);
      else for (const hash of listReferences(directory)) this.keep({ owner, id: hash });
    }
  }

  private *sweep(old: readonly Pack[]): Generator<void> {
    const { index } = this;
    // Removals come first, because they need no free space.
    const remaining: Pack[] = [];
    for (const pack of old) {
      if (this.listKept(pack).length > 0) remaining.push(pack);
      else {
        if (this.maySweep(pack.owner)) index.remove(pack);
        yield;
      }
    }
    const wasteful = remaining.filter((pack) => this.isWasteful(pack));
    for (const [owner, packs] of Map.groupBy(wasteful, (pack) => pack.owner))
      while (packs.length > 0 && this.maySweep(owner)) {
        this.merge(owner, packs);
        yield;
      }
    if (this.incomplete.size > 0) return;
    for (const name of index.unreadable) this.deps.files.remove(name);
    index.unreadable.clear();
  }

  /** A pack that cannot be read for now may have the directory that refers to the other objects. */
  private maySweep(owner: string): boolean {
    return this.index.unreadable.size === 0 || !this.incomplete.has(owner);
  }

  private listKept({ owner, objects }: Pack): StoredObject[] {
    return objects.filter(
      (object) => object.keptBy === this.number && this.index.find(owner, object.hash) === object,
    );
  }

  private isWasteful(pack: Pack): boolean {
    const [kept, all] = [measureShare(this.listKept(pack)), measureShare(pack.objects)];
    return kept < SMALL_PACK_SHARE || kept < (this.isThorough ? all : all / 2);
  }

  /** Takes as many of `packs` as fit into one, and replaces them with that. */
  private merge(owner: string, packs: Pack[]): void {
    const { index } = this;
    const merged: Pack[] = [];
    let kept: StoredObject[] = [];
    while (packs.length > 0) {
      const more = kept.concat(this.listKept(packs[0]!));
      if (measureShare(more) > 1) break;
      kept = more;
      merged.push(packs.shift()!);
    }
    if (merged.length === 1 && kept.length === merged[0]!.objects.length) return;
    const objects = new Map<ObjectHash, Uint8Array>();
    for (const { hash } of kept) {
      const object = index.read(owner, hash);
      if (object === undefined) this.incomplete.add(owner);
      else objects.set(hash, object);
    }
    if (objects.size < kept.length) return;
    if (objects.size > 0) {
      const file = encodePack(this.deps, owner, objects, compressBatch([...objects.values()]));
      index.add(file, Number.NEGATIVE_INFINITY);
    }
    for (const pack of merged) index.remove(pack);
  }
}

/** Returns the part of a batch that the objects fill. */
function measureShare(objects: readonly StoredObject[]): number {
  const bytes = objects.reduce((sum, object) => sum + BATCH_PREFIX_BYTES + object.bytes, 0);
  return Math.max(bytes / limits.sourceBatchBytes, objects.length / limits.sourceBatchObjects);
}

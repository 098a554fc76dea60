/** Fetches the objects of a source that the cache lacks, and writes the source's manifest. */
import { setTimeout as pause } from 'node:timers/promises';
import { decompressBatch, hashObject } from '#actors/shared/source-batches.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CallReply } from '#protocol/nats/calls.ts';
import type { LaunchSource } from '#protocol/sources/fields.ts';
import {
  BATCH_PREFIX_BYTES,
  type Entry,
  encodeHashes,
  getChunkBytes,
  type ObjectHash,
  toBytes,
} from '#protocol/sources/objects.ts';
import { readDirectoryInSteps } from '#protocol/sources/tree.ts';
import { countMovedBytes } from '../../process/v8-flags.ts';
import { getFileName, type SourceCache } from './cache.ts';
import { encodeHeader, encodeManifestEntry, type ManifestEntry } from './manifest.ts';
import { ObjectPacks } from './object-packs.ts';
import { isSliceOver, runInSlices, waitForSlice } from './time-slices.ts';

const REQUESTS_AT_ONCE = 4;
const RETRY_MS = 250;
const BLOCK_BYTES = 4096;
/** An object's first byte is its type. */
const CHUNK_PREFIX_BYTES = 1;

/** Sends one `agent.request.source` to the leading master. */
export type ObjectRequester = (
  source: LaunchSource,
  hashes: Uint8Array,
) => Promise<CallReply<'agent.request.source'>>;

type Item = { readonly path: string; readonly entry: Entry };
/** The entries of each directory, by its hash. */
type Tree = ReadonlyMap<ObjectHash, readonly Entry[]>;

interface EncodedEntries {
  readonly parts: readonly Uint8Array[];
  readonly copyBytes: number;
  /** The numbers by which the entries refer to their packs. */
  readonly positions: ReadonlyMap<string, number>;
}

export function getSourceManifest({ owner, id }: Pick<LaunchSource, 'owner' | 'id'>): string {
  return getFileName(owner, `source-${id}`, 'manifest');
}

export class SourceFetch {
  private readonly cache: SourceCache;
  private readonly source: LaunchSource;
  private readonly request: ObjectRequester;
  private readonly signal: AbortSignal;
  private readonly packs: ObjectPacks;

  constructor(
    cache: SourceCache,
    source: LaunchSource,
    request: ObjectRequester,
    signal: AbortSignal,
  ) {
    this.cache = cache;
    this.source = source;
    this.request = request;
    this.signal = signal;
    this.packs = new ObjectPacks(cache, source.owner);
  }

  /** Waits for as long as no master can answer. Rejects with NO_SOURCE, NOT_ALLOWED or a disk's error. */
  async run(): Promise<void> {
    using packs = this.packs;
    await packs.load();
    const items = await runInSlices(listByPath(await this.fetchDirectories(), this.source.id));
    await this.fetchChunks(items);
    const [, { parts, copyBytes, positions }] = await Promise.all([
      packs.flush(),
      this.encodeEntries(items),
    ]);
    // The packs of the directories are listed too, so that they stay for the next version.
    const names = new Set([...positions.keys(), ...packs.listUsed()]);
    const header = Buffer.from(encodeHeader({ copyBytes, packs: [...names] }));
    await this.cache.write(getSourceManifest(this.source), [header, ...parts]);
  }

  /** Takes one round trip for each level of directories that has changed. */
  private async fetchDirectories(): Promise<Tree> {
    const tree = new Map<ObjectHash, readonly Entry[]>();
    const received = new Map<ObjectHash, Uint8Array>();
    const read = (hash: ObjectHash) => received.get(hash) ?? this.packs.read(hash);
    for (let pending = new Set([this.source.id]); pending.size > 0;) {
      const incomplete = new Set<ObjectHash>();
      const missing = new Set<ObjectHash>();
      // The iteration also visits what it adds.
      for (const hash of pending) {
        if (tree.has(hash)) continue;
        const found = await runInSlices(readDirectoryInSteps(hash, read));
        if ('missing' in found) {
          for (const one of found.missing) missing.add(one);
          incomplete.add(hash);
          continue;
        }
        tree.set(hash, found.entries);
        for (const entry of found.entries) if (entry.kind === 'directory') pending.add(entry.hash);
      }
      await this.fetchObjects([...missing], (hash, object) => received.set(hash, object));
      pending = incomplete;
    }
    return tree;
  }

  private async fetchChunks(items: readonly Item[]): Promise<void> {
    const batches: ObjectHash[][] = [];
    const requested = new Set<ObjectHash>();
    let roomBytes = 0;
    // Clients upload in this order, so the master can return their batches as they are.
    for (const { entry } of items) {
      while (isSliceOver()) await waitForSlice();
      if (entry.kind !== 'file') continue;
      for (const [index, hash] of entry.chunks.entries()) {
        if (requested.has(hash) || this.packs.find(hash) !== undefined) continue;
        const bytes = BATCH_PREFIX_BYTES + CHUNK_PREFIX_BYTES + getChunkBytes(entry.size, index);
        if (bytes > roomBytes || batches.at(-1)!.length === limits.sourceBatchObjects) {
          batches.push([]);
          roomBytes = limits.sourceBatchBytes;
        }
        batches.at(-1)!.push(hash);
        requested.add(hash);
        roomBytes -= bytes;
      }
    }
    // The workers share one iterator. After an error they all fail alike, and nothing is written late.
    const remaining = batches.values();
    const work = async () => {
      for (const batch of remaining) await this.fetchObjects(batch);
    };
    for (const result of await Promise.allSettled(Array.from({ length: REQUESTS_AT_ONCE }, work)))
      if (result.status === 'rejected') throw result.reason;
  }

  private async fetchObjects(
    hashes: readonly ObjectHash[],
    onReceived?: (hash: ObjectHash, object: Uint8Array) => void,
  ): Promise<void> {
    for (let at = 0; at < hashes.length;)
      for (const object of await this.fetchBatch(
        hashes.slice(at, at + limits.sourceBatchObjects),
      )) {
        const hash = hashes[at++]!;
        countMovedBytes(object.length);
        onReceived?.(hash, object);
        await this.packs.add(hash, object);
      }
  }

  /** Returns the first of the objects, at least one, after it has verified them. */
  private async fetchBatch(hashes: readonly ObjectHash[]): Promise<Uint8Array[]> {
    for (;;) {
      this.signal.throwIfAborted();
      try {
        const { batch } = await this.request(this.source, encodeHashes(hashes));
        const objects = await runInSlices(openBatch(toBytes(batch), hashes));
        if (objects.length > 0) return objects;
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        if (error.code === 'NO_SOURCE' || error.code === 'NOT_ALLOWED') throw error;
      }
      await pause(RETRY_MS, undefined, { signal: this.signal });
    }
  }

  private async encodeEntries(items: readonly Item[]): Promise<EncodedEntries> {
    const positions = new Map<string, number>();
    const locate = (hash: ObjectHash) => {
      const { pack, offset, length } = this.packs.find(hash)!;
      const position = positions.getOrInsert(pack, positions.size);
      return `${position} ${offset + CHUNK_PREFIX_BYTES} ${length - CHUNK_PREFIX_BYTES}`;
    };
    // All files get one time, before any that a task can give them by a write.
    const mtimeSeconds = Math.floor(Date.now() / 1000) - 2;
    const describe = ({ path, entry }: Item): ManifestEntry => {
      const common = { kind: entry.kind, path, mtimeSeconds };
      if (entry.kind === 'link') return { ...common, mode: 0, detail: entry.target };
      if (entry.kind === 'directory') return { ...common, mode: entry.mode, detail: '' };
      const { mode, chunks } = entry;
      return { ...common, mode, detail: chunks.map(locate).join(' '), digest: chunks.join() };
    };
    const parts: Uint8Array[] = [];
    let [text, copyBytes] = ['', 0];
    for (const item of items) {
      text += encodeManifestEntry(describe(item));
      copyBytes += BLOCK_BYTES + (item.entry.kind === 'file' ? item.entry.size : 0);
      if (!isSliceOver()) continue;
      parts.push(Buffer.from(text));
      text = '';
      while (isSliceOver()) await waitForSlice();
    }
    return { parts: [...parts, Buffer.from(text)], copyBytes, positions };
  }
}

/** Returns no objects if one of them is wrong. */
function* openBatch(
  batch: Uint8Array,
  hashes: readonly ObjectHash[],
): Generator<void, Uint8Array[]> {
  const objects = decompressBatch(batch, 'zstd');
  for (const [at, object] of objects.entries()) {
    yield;
    if (hashObject(object) !== hashes[at]) return [];
  }
  return objects;
}

/** Returns the files in the order of their paths, and each directory before its contents. */
function* listByPath(tree: Tree, root: ObjectHash): Generator<void, Item[]> {
  const items: Item[] = [];
  const toKey = ({ kind, name }: Entry) => (kind === 'directory' ? `${name}/` : name);
  const enter = (prefix: string, hash: ObjectHash) => {
    // A listing has nearly this order already, so even a large one takes little time.
    const entries = tree.get(hash)!.toSorted((a, b) => (toKey(a) < toKey(b) ? -1 : 1));
    return { prefix, entries: entries.values() };
  };
  for (const levels = [enter('', root)]; levels.length > 0;) {
    const { prefix, entries } = levels.at(-1)!;
    const entry = entries.next().value;
    if (entry === undefined) levels.pop();
    else items.push({ path: prefix + entry.name, entry });
    if (entry?.kind === 'directory') levels.push(enter(`${prefix}${entry.name}/`, entry.hash));
    yield;
  }
  return items;
}

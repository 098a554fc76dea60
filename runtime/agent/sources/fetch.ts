/** Fetches the objects of a source that the cache lacks, and writes the source's manifest. */
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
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
import { readDirectory } from '#protocol/sources/tree.ts';
import { countMovedBytes } from '../../process/v8-flags.ts';
import { getFileName, type SourceCache } from './cache.ts';
import { encodeHeader, encodeManifestEntry, type ManifestEntry } from './manifest.ts';
import { ObjectPacks } from './object-packs.ts';

const REQUESTS_AT_ONCE = 4;
const RETRY_MS = 250;
const BLOCK_BYTES = 4096;
const SLICE_ENTRIES = 2_000;
/** An object's first byte is its type. */
const CHUNK_PREFIX_BYTES = 1;

/** Sends one `agent.request.source` to the leading master. */
export type ObjectRequester = (
  source: LaunchSource,
  hashes: Uint8Array,
) => Promise<CallReply<'agent.request.source'>>;

type Item = { readonly path: string; readonly entry: Entry };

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
    const items = await this.fetchDirectories();
    await this.fetchChunks(items);
    await packs.flush();
    await this.cache.write(getSourceManifest(this.source), await this.buildManifest(items));
  }

  /** Takes one round trip for each level of directories that has changed. */
  private async fetchDirectories(): Promise<Item[]> {
    const items: Item[] = [];
    const received = new Map<ObjectHash, Uint8Array>();
    const read = (hash: ObjectHash) => received.get(hash) ?? this.packs.read(hash);
    let pending = [{ prefix: '', hash: this.source.id }];
    for (let sliceEnd = SLICE_ENTRIES; pending.length > 0;) {
      const next: typeof pending = [];
      const missing = new Set<ObjectHash>();
      for (const directory of pending) {
        const found = readDirectory(directory.hash, read);
        if ('missing' in found) {
          for (const hash of found.missing) missing.add(hash);
          next.push(directory);
          continue;
        }
        for (const entry of found.entries) {
          const path = directory.prefix + entry.name;
          items.push({ path, entry });
          if (entry.kind === 'directory') next.push({ prefix: `${path}/`, hash: entry.hash });
        }
        if (items.length < sliceEnd) continue;
        sliceEnd = items.length + SLICE_ENTRIES;
        await nextTurn();
      }
      await this.fetchObjects([...missing], (hash, object) => received.set(hash, object));
      pending = next;
    }
    return items;
  }

  private async fetchChunks(items: readonly Item[]): Promise<void> {
    const batches: ObjectHash[][] = [];
    const requested = new Set<ObjectHash>();
    let roomBytes = 0;
    // Clients upload in this order, so the master can return their batches as they are.
    for (const { entry } of items.toSorted((a, b) => (a.path < b.path ? -1 : 1))) {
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
        const objects = decompressBatch(toBytes(batch), 'zstd');
        if (objects.length > 0 && objects.every((one, at) => hashObject(one) === hashes[at]))
          return objects;
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        if (error.code === 'NO_SOURCE' || error.code === 'NOT_ALLOWED') throw error;
      }
      await pause(RETRY_MS, undefined, { signal: this.signal });
    }
  }

  private async buildManifest(items: readonly Item[]): Promise<string> {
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
    const lines: string[] = [];
    for (const item of items)
      if (lines.push(encodeManifestEntry(describe(item))) % SLICE_ENTRIES === 0) await nextTurn();
    // The packs of the directories are listed too, so that they stay for the next version.
    const packs = new Set([...positions.keys(), ...this.packs.listUsed()]);
    const copyBytes = items.reduce(
      (sum, { entry }) => sum + BLOCK_BYTES + (entry.kind === 'file' ? entry.size : 0),
      0,
    );
    return encodeHeader({ copyBytes, packs: [...packs] }) + lines.join('');
  }
}

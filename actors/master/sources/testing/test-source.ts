/** Test fixture: sources in memory, and the smallest clients that upload and fetch one. */
import { createHash } from 'node:crypto';
import { compressBatch, decompressBatch, hashObject } from '#actors/shared/source-batches.ts';
import {
  decodeChunk,
  decodeHashes,
  groupIntoBatches,
  listReferences,
  type ObjectHash,
} from '#protocol/sources/objects.ts';
import {
  buildSource,
  type SourceItem,
  splitIntoChunks,
  walkSource,
} from '#protocol/sources/tree.ts';

export interface TestSource {
  readonly id: string;
  readonly objects: ReadonlyMap<ObjectHash, Uint8Array>;
}

export function createTestSource(files: Readonly<Record<string, string>>): TestSource {
  const objects = new Map<ObjectHash, Uint8Array>();
  const items = Object.entries(files).map(([path, text]): SourceItem => {
    const data = Buffer.from(text);
    const chunks = splitIntoChunks(data).map((chunk) => {
      objects.set(hashObject(chunk), chunk);
      return hashObject(chunk);
    });
    return { path, kind: 'file', mode: 0o644, size: data.length, chunks };
  });
  const { id, directories } = buildSource(items, hashObject);
  return { id, objects: new Map([...objects, ...directories]) };
}

/** Returns a text that compresses poorly, and is the same for the same seed. */
export function createNoise(seed: string, characters: number): string {
  const bytes = createHash('shake256', { outputLength: characters }).update(seed).digest();
  return bytes.toString('base64').slice(0, characters);
}

/** Sends what `commit` finds missing until it finds nothing. Returns the number of objects sent. */
export function uploadSource(
  { objects }: TestSource,
  commit: () => Uint8Array | undefined,
  put: (batch: Uint8Array) => void,
): number {
  let count = 0;
  for (let missing = commit(); missing !== undefined; missing = commit())
    for (const batch of groupIntoBatches(decodeHashes(missing).map((one) => objects.get(one)!))) {
      put(compressBatch(batch));
      count += batch.length;
    }
  return count;
}

/** Returns the text of each file. `read` returns a batch with the first of the objects. */
export function fetchSource(
  id: string,
  read: (hashes: readonly ObjectHash[]) => Uint8Array,
): Record<string, string> {
  const objects = new Map<ObjectHash, Uint8Array>();
  const pending = [id];
  while (pending.length > 0)
    for (const object of decompressBatch(read(pending), 'zstd')) {
      if (pending.shift() !== hashObject(object)) throw new Error('another object was returned');
      objects.set(hashObject(object), object);
      pending.push(...listReferences(object));
    }
  const files: Record<string, string> = {};
  for (const found of walkSource(id, (hash) => objects.get(hash)))
    if ('entry' in found && found.entry.kind === 'file') {
      const chunks = found.entry.chunks.map((hash) => decodeChunk(objects.get(hash)!));
      files[found.path] = Buffer.concat(chunks).toString();
    }
  return files;
}

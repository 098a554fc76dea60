/** A store of sources for a fake cluster, and directories to send to it. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { decompressBatch, hashObject } from '#actors/shared/source-batches.ts';
import { decodeChunk, encodeHashes, listReferences } from '#protocol/sources/objects.ts';
import { walkSource } from '#protocol/sources/tree.ts';
import type { FakeCluster } from './fake-cluster.ts';

export class FakeSourceStore {
  readonly objects = new Map<string, Uint8Array>();
  /** Every object that has arrived, with repetitions. */
  readonly received: Uint8Array[] = [];
  /** Runs after each batch has been stored. */
  onPut: (() => void) | undefined;

  constructor(cluster: FakeCluster) {
    cluster.env = { PATH: process.env.PATH!, XDG_CACHE_HOME: createDirectory() };
    cluster.replies['source.commit'] = ({ id }) => {
      const missing = this.listMissing([id as string]);
      return missing.length === 0 ? { id } : { missing: encodeHashes(missing) };
    };
    cluster.replies['source.put'] = ({ batch }) => {
      const objects = decompressBatch(batch as Uint8Array, 'zstd');
      for (const object of objects) this.objects.set(hashObject(object), object);
      this.received.push(...objects);
      const missing = objects.flatMap(listReferences).filter((hash) => !this.objects.has(hash));
      this.onPut?.();
      return { missing: encodeHashes(missing) };
    };
  }

  /** Returns the text of each file, and the target of each link, by path. */
  read(id: unknown): Record<string, string> {
    const files: Record<string, string> = {};
    for (const found of walkSource(id as string, (hash) => this.objects.get(hash))) {
      if ('missing' in found) throw new Error('the source is incomplete');
      const { path, entry } = found;
      if (entry.kind === 'link') files[path] = `-> ${entry.target}`;
      if (entry.kind !== 'file') continue;
      const chunks = entry.chunks.map((hash) => decodeChunk(this.objects.get(hash)!));
      files[path] = Buffer.concat(chunks).toString();
    }
    return files;
  }

  private listMissing(hashes: readonly string[]): string[] {
    return hashes.flatMap((hash) => {
      const object = this.objects.get(hash);
      return object === undefined ? hash : this.listMissing(listReferences(object));
    });
  }
}

/** The directory is removed when the test ends. */
export function createDirectory(files: Readonly<Record<string, string>> = {}): string {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'mesozoo-source-')));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFiles(directory, files);
  return directory;
}

export function writeFiles(directory: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
}

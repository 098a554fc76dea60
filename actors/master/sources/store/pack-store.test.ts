import { gzipSync, zstdCompressSync } from 'node:zlib';
import { beforeEach, expect, test } from 'vitest';
import { Seal } from '#actors/shared/auth/seal.ts';
import { compressBatch, hashObject } from '#actors/shared/source-batches.ts';
import { type Keyring, readKeyring } from '#protocol/auth/keyring.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  encodeBatch,
  encodeChunk,
  encodeEntry,
  encodeHashes,
  encodeListing,
} from '#protocol/sources/objects.ts';
import { SeededRandom } from '#simulation/core/random.ts';
import { scaleCases } from '#tests/long-form.ts';
import {
  createNoise,
  createTestSource,
  fetchSource,
  type TestSource,
  uploadSource,
} from '../testing/test-source.ts';
import { MemoryPackFiles } from './memory-store.ts';
import { PackStore } from './pack-store.ts';
import { UPLOAD_GRACE_MS } from './sweep.ts';

const owner = 'ada';
const random = new SeededRandom('packs');
let files: MemoryPackFiles;
let keyring: Keyring;
let nowMs: number;
let store: PackStore;

function restart(): void {
  store = new PackStore({ files, random, seal: new Seal(() => keyring), monotonicMs: () => nowMs });
}

function findMissing(id: string): Uint8Array | undefined {
  const result = store.verify({ owner, id });
  return 'missing' in result ? result.missing : undefined;
}

const put = (batch: Uint8Array) => store.put({ owner, batch, compression: 'zstd' });
const upload = (source: TestSource) => uploadSource(source, () => findMissing(source.id), put);
const fetch = (id: string) =>
  fetchSource(id, (hashes) => store.read({ owner, id, hashes: encodeHashes(hashes) })!.batch);
const beginSweep = (ids: readonly string[], isThorough = false) =>
  store.beginSweep({ kept: ids.map((id) => ({ owner, id })), isThorough });

function sweep(...args: Parameters<typeof beginSweep>): void {
  beginSweep(...args);
  while (store.continueSweep());
}

/** Stores the objects, of which the last is the root, and verifies them. */
function verifyObjects(...objects: Uint8Array[]) {
  put(compressBatch(objects));
  return store.verify({ owner, id: hashObject(objects.at(-1)!) });
}

beforeEach(() => {
  [files, keyring, nowMs] = [new MemoryPackFiles(), readKeyring('system:one'), 0];
  restart();
});

test('no file shows a name, a content, a hash or the owner', () => {
  const source = createTestSource({ 'plain-name': createNoise('text', 64) });
  store.put({
    owner: 'plain-owner',
    batch: encodeBatch([...source.objects.values()]),
    compression: 'none',
  });
  const stored = Buffer.concat([...files.contents.values()]);
  for (const text of ['plain-', createNoise('text', 64), encodeHashes([source.id])])
    expect(stored.includes(text as string)).toBe(false);
});

test('after a rotation old packs stay readable, and new ones need the new secret', () => {
  const [before, after] = ['1', '2'].map((f) => createTestSource({ f }));
  upload(before!);
  keyring = { ...readKeyring('system:two'), known: ['system:one', 'system:two'] };
  upload(after!);
  restart();
  expect([fetch(before!.id), fetch(after!.id)]).toEqual([{ f: '1' }, { f: '2' }]);

  const rotated = keyring;
  keyring = readKeyring('system:one');
  restart();
  expect(findMissing(after!.id)).toBeDefined();
  // Nor does a master that lacks the key delete what it cannot read.
  sweep([after!.id]);
  keyring = rotated;
  restart();
  expect(fetch(after!.id)).toEqual({ f: '2' });
});

test('a batch may be gzip, but not larger than the limit once unpacked', () => {
  const pack = (bytes: Uint8Array) =>
    store.put({ owner, batch: gzipSync(bytes), compression: 'gzip' });
  expect(pack(encodeBatch([encodeListing([])])).pack).toBeDefined();
  expect(() => pack(Buffer.alloc(limits.sourceBatchBytes + 1))).toThrow('has more than');
  expect(() => put(Buffer.from('no zstd'))).toThrow('is not zstd');
  expect(() => put(compressBatch([encodeChunk(Buffer.of(1)), Buffer.of(9)]))).toThrow('not valid');
  expect(files.contents.size).toBe(1);
});

test('a file cannot understate its size, and a chunk cannot pose as a directory', () => {
  const chunk = encodeChunk(Buffer.from('four'));
  const file = { name: 'f', kind: 'file', mode: 0, size: 1, chunks: [hashObject(chunk)] } as const;
  expect(() => verifyObjects(chunk, encodeListing([encodeEntry(file)]))).toThrow('size');
  expect(() => verifyObjects(chunk)).toThrow('not a listing');
});

test.each([
  ['a', 40, 'directories'],
  ['n'.repeat(254), 10, 'bytes in a path'],
])('directories that repeat count each time (%#)', (prefix, depth, unit) => {
  const objects = [encodeListing([])];
  const verifyLevels = () => {
    while (objects.length < depth) {
      const below = { kind: 'directory', mode: 0, hash: hashObject(objects.at(-1)!) } as const;
      objects.push(
        encodeListing(['1', '2'].map((last) => encodeEntry({ name: prefix + last, ...below }))),
      );
      verifyObjects(...objects);
    }
  };
  expect(verifyLevels).toThrow(unit);
});

test("a request for a client's batch gets its bytes, unless they are damaged", () => {
  const source = createTestSource({ a: 'one', b: 'two' });
  const [first, second, root] = source.objects.values();
  const batch = zstdCompressSync(encodeBatch([first!, second!]));
  put(compressBatch([root!]));
  put(batch);
  const hashes = encodeHashes([first!, second!].map(hashObject));
  expect(store.read({ owner, id: source.id, hashes })).toEqual({ batch, count: 2 });
  [...files.contents.values()].at(-1)!.subarray(-8).fill(0);
  expect(store.read({ owner, id: source.id, hashes })).toBeUndefined();
  expect(upload(source)).toBe(2);
});

test('a sweep spares an upload in progress, and what its directories refer to', () => {
  const old = createTestSource({ kept: 'kept', dropped: 'dropped' });
  const next = createTestSource({ kept: 'kept' });
  upload(old);
  nowMs += UPLOAD_GRACE_MS;
  put(compressBatch([next.objects.get(next.id)!]));
  sweep([], true);
  expect([findMissing(next.id), upload(old)]).toEqual([undefined, 2]);
  nowMs += UPLOAD_GRACE_MS;
  sweep([]);
  expect(files.contents.size).toBe(0);
});

test.each(scaleCases(Array.from({ length: 20 }, (_, seed) => seed)))(
  'no sweep or restart takes an object of a kept source, and nothing else remains (seed %i)',
  (seed) => {
    const dice = new SeededRandom(`sweep ${seed}`);
    const pick = (count: number) => Math.floor(dice.next() * count);
    const tree: Record<string, string> = {};
    const history: Record<string, string>[] = [];
    const kept = new Map<string, Record<string, string>>();
    for (let step = 0; step < 120; step++) {
      const action = pick(10);
      if (action < 3) {
        tree[`d${pick(3)}/f${pick(3)}`] = createNoise(`${pick(6)}`, pick(20) ? 20 : 140_000);
        history.push({ ...tree });
        // An earlier version may consist of objects that a running sweep has not marked.
        const version = history[pick(2) ? history.length - 1 : pick(history.length)]!;
        const source = createTestSource(version);
        upload(source);
        kept.set(source.id, version);
      } else if (action < 5) kept.delete([...kept.keys()][pick(kept.size)]!);
      else if (action === 5) {
        nowMs += UPLOAD_GRACE_MS;
        beginSweep([...kept.keys()], pick(2) === 0);
      } else if (pick(12) === 0) restart();
      else for (let count = pick(4); count > 0; count--) store.continueSweep();
    }
    nowMs += UPLOAD_GRACE_MS;
    sweep([...kept.keys()], true);
    restart();
    for (const [id, version] of kept) expect(fetch(id)).toEqual(version);
    const needed = [...kept.values()].flatMap((one) => [...createTestSource(one).objects.keys()]);
    restart();
    const { amounts } = store.run('findMissing', { owner, hashes: new Uint8Array(32) });
    expect(amounts.get(owner)?.objects ?? 0).toBe(new Set(needed).size);
  },
);

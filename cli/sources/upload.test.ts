/** Uploads directories that are in no repository. list.system.test.ts has those that are. */
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { CHUNK_BYTES, objectTypes } from '#protocol/sources/objects.ts';
import { FakeCluster } from '../testing/fake-cluster.ts';
import { createDirectory, FakeSourceStore, writeFiles } from '../testing/fake-sources.ts';
import { HashCache } from './hash-cache.ts';
import { uploadDirectory } from './upload.ts';

let cluster: FakeCluster;
let store: FakeSourceStore;
beforeEach(() => {
  cluster = new FakeCluster();
  store = new FakeSourceStore(cluster);
});
afterEach(() => void vi.useRealTimers());

const upload = (directory: string) =>
  uploadDirectory(cluster.connection('mz').call, directory, { env: cluster.env });
const send = async (directory: string) => store.read((await upload(directory)).snapshot.id);
const createText = (chunks: number) => randomBytes((chunks * CHUNK_BYTES) / 2).toString('hex');
/** Lets the files count as long unchanged. */
const advanceClock = () => vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 60_000 });

test('sends files of any name and size with their modes, and links without their targets', async () => {
  const files = { empty: '', 'a b/ü\n"-': 'odd', '...': 'dots', 'bin/run': createText(2.5) };
  const directory = createDirectory(files);
  const outside = createDirectory({ secret: 'hush' });
  chmodSync(join(directory, 'bin/run'), 0o4750);
  symlinkSync(outside, join(directory, 'out'));
  const { snapshot } = await upload(directory);
  expect(store.read(snapshot.id)).toEqual({ ...files, out: `-> ${outside}` });
  expect(snapshot.items.find(({ path }) => path === 'bin/run')).toMatchObject({ mode: 0o750 });
});

test('obeys ignore files, and leaves out dependencies, secrets and its own files', async () => {
  const kept = {
    '.gitignore': '\ufeff*.log\r\nbuild/\r\n!.env.example\r\n',
    '.mesozooignore': '/data\n',
    '.env.example': '',
    'UPPER.LOG': '',
    'lib/.gitignore': '!keep.log\n!build/\n',
    'lib/keep.log': '',
    'lib/build/a.js': '',
    'lib/data': '',
  };
  const ignored = ['a.log', 'build/a.js', 'lib/build/a.log', 'data/a', 'lib/node_modules/a/b'];
  const own = ['.mesozoo/password', `.mesozoo-${'a'.repeat(32)}`, 'lib/.mesozoo-get-x1Y2/result'];
  const others = [...ignored, ...own, '.env', 'lib/.env.local'].map((path) => [path, 'no']);
  const { snapshot } = await upload(createDirectory({ ...kept, ...Object.fromEntries(others) }));
  expect(store.read(snapshot.id)).toEqual(kept);
  expect(snapshot.withheld.toSorted()).toEqual(['.env', 'lib/.env.local']);
});

test('after an edit, sends only the changed chunk and the directories above it', async () => {
  const text = createText(3);
  const directory = createDirectory({ 'a/b/large': text, 'a/c/other': 'other', 'd/e': 'e' });
  await upload(directory);
  expect((await upload(directory)).sentBytes).toBe(0);
  store.received.length = 0;
  writeFiles(directory, { 'a/b/large': `${text.slice(0, -1)}!` });
  await upload(directory);
  const { listing, chunk } = objectTypes;
  expect(store.received.map(([type]) => type)).toEqual([listing, listing, listing, chunk]);
});

test('sends again what a new leader lacks', async () => {
  const files = { 'a/b': createText(6), c: 'c' };
  store.onPut = () => {
    if (store.received.length < 4) return;
    store.onPut = undefined;
    store.objects.clear();
  };
  expect(await send(createDirectory(files))).toEqual(files);
});

test('never mixes two versions of a file that changes while it is sent', async () => {
  const directory = createDirectory({ large: createText(30), gone: 'soon' });
  const later = createText(30);
  store.onPut = () => {
    if (store.received.length < 3) return;
    store.onPut = undefined;
    writeFiles(directory, { large: later });
    rmSync(join(directory, 'gone'));
  };
  expect(await send(directory)).toEqual({ large: later });
});

test('names a file that keeps changing', async () => {
  const directory = createDirectory({ 'app.db': '0' });
  store.onPut = () => writeFiles(directory, { 'app.db': `${store.received.length}` });
  await expect(upload(directory)).rejects.toThrow('app.db keeps changing');
});

test('remembers no hash of a file that could change again within the same tick', () => {
  const directory = createDirectory({ a: 'one' });
  const stats = statSync(join(directory, 'a'));
  const remember = () => {
    const cache = new HashCache(directory, cluster.env);
    cache.set('a', stats, ['a'.repeat(64)]);
    cache.save();
    return new HashCache(directory, cluster.env).get('a', stats);
  };
  vi.useFakeTimers({ toFake: ['Date'], now: stats.ctimeMs + 2_000 });
  expect(remember()).toBeUndefined();
  advanceClock();
  expect(remember()).toEqual(['a'.repeat(64)]);
});

test('notices an edit that keeps the size and the time, and survives a wrong cache', async () => {
  const directory = createDirectory({ a: 'one' });
  const file = join(directory, 'a');
  utimesSync(file, 1, 1);
  advanceClock();
  await upload(directory);
  const { ctimeMs } = statSync(file);
  do {
    writeFileSync(file, 'two');
    utimesSync(file, 1, 1);
  } while (statSync(file).ctimeMs === ctimeMs);
  expect(await send(directory)).toEqual({ a: 'two' });

  const caches = join(cluster.env.XDG_CACHE_HOME!, 'mesozoo/sources');
  const cache = join(caches, readdirSync(caches)[0]!);
  const wrong = readFileSync(cache, 'utf8').replace(/[0-9a-f]{64}/, 'b'.repeat(64));
  for (const text of [wrong, wrong.slice(0, 20), 'null']) {
    writeFileSync(cache, text);
    expect(await send(directory)).toEqual({ a: 'two' });
  }
});

test('refuses a large directory before it reads or sends anything, and names the largest files', async () => {
  const directory = createDirectory({ 'data/huge': '', 'data/large': '', small: 'x' });
  truncateSync(join(directory, 'data/huge'), 1000 * limits.sourceBytes);
  truncateSync(join(directory, 'data/large'), 1024 ** 2);
  await expect(upload(directory)).rejects.toThrow(
    /limit is 1 GiB. The largest:\n +1000 GiB {2}data\/huge\n +1 MiB {2}data\/large\n/,
  );
  expect(cluster.requests).toEqual([]);
});

test('refuses what it cannot send whole', async () => {
  const directory = createDirectory({ '.env': '' });
  await expect(upload(directory)).rejects.toThrow('has no files, or all are ignored');
  await expect(upload(join(directory, '.env'))).rejects.toThrow('this is a file');
  writeFileSync(Buffer.from(`${directory}/caf\xe9`, 'latin1'), '');
  await expect(upload(directory)).rejects.toThrow('the name caf\ufffd is not UTF-8');
  rmSync(Buffer.from(`${directory}/caf\xe9`, 'latin1'));
});

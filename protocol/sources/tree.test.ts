import { hash } from 'node:crypto';
import { expect, test } from 'vitest';
import { limits } from '../core/limits.ts';
import {
  compareNames,
  decodeBatch,
  type Entry,
  encodeBatch,
  encodeEntry,
  encodeIndex,
  encodeListing,
  groupIntoBatches,
  listReferences,
} from './objects.ts';
import { buildSource, type SourceItem, splitIntoChunks, walkSource } from './tree.ts';

const hashObject = (object: Uint8Array) => hash('sha256', object);
const empty = (path: string): SourceItem => ({
  path,
  kind: 'file',
  mode: 0o644,
  size: 0,
  chunks: [],
});
const link = (name: string) => encodeEntry({ name, kind: 'link', target: 't' });

/** The last object is the root. */
function walk(...objects: Uint8Array[]) {
  const byHash = new Map(objects.map((object) => [hashObject(object), object]));
  return [...walkSource(hashObject(objects.at(-1)!), (name) => byHash.get(name))];
}

test('the example of docs/reference/streams.md has the bytes that it shows', () => {
  const chunks = splitIntoChunks(Buffer.from('hi\n'));
  const item = { ...empty('a'), size: 3, chunks: chunks.map(hashObject) } as SourceItem;
  const { id, directories } = buildSource([item], hashObject);
  expect(Buffer.from(chunks[0]!).toString('hex')).toBe('0068690a');
  const listing = Buffer.from(`0100016101a400000003${hashObject(chunks[0]!)}`, 'hex');
  expect([...directories]).toEqual([[id, listing]]);
});

test('a walk returns what was built, whatever the order of the items', () => {
  const items: SourceItem[] = [
    { path: 'bin', kind: 'directory', mode: 0o700 },
    { path: 'bin/run', kind: 'link', target: '../😀' },
    { path: 'empty', kind: 'directory', mode: 0o755 },
    ...['😀', '\uffff', 'é', '\ufeffa', 'a b'].map(empty),
  ];
  const { id, directories } = buildSource(items, hashObject);
  expect(buildSource(items.toReversed(), hashObject).id).toBe(id);
  const found = walk(...directories.values()).map((one) => {
    const { path, entry } = one as { path: string; entry: Entry & { hash?: string } };
    const { name, hash, ...content } = entry;
    return { path, ...content };
  });
  expect(new Set(found)).toEqual(new Set(items));
});

test('names are ordered by their UTF-8 bytes', () => {
  const names = ['😀', '😁', '\uffff', 'a', 'ab', 'B', 'é', '𐀀a'];
  const byBytes = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));
  expect(names.toSorted(compareNames)).toEqual(names.toSorted(byBytes));
});

test('a new file in a large directory changes few of its listings', () => {
  const items = Array.from({ length: 5000 }, (_, at) => empty(`file-${at}`));
  const before = buildSource(items, hashObject).directories;
  const after = buildSource([...items, empty('file-10a')], hashObject).directories;
  expect(before.size).toBeGreaterThan(20);
  expect([...after.keys()].filter((name) => !before.has(name)).length).toBeLessThanOrEqual(4);
  expect(walk(...after.values())).toHaveLength(5001);
});

test('a walk names the directories that are missing', () => {
  const [inner, root] = buildSource([empty('d/f')], hashObject).directories.values();
  expect(walk(root!)).toMatchObject([{ path: 'd' }, { missing: [hashObject(inner!)] }]);
});

const rawLink = (name: string) =>
  Buffer.from(`\x02${String.fromCharCode(name.length)}${name}\x00\x01t`, 'latin1');

test.each([
  ...['', '.', '..', 'a/b', 'a\0', '\xff'].map((name) => [`the name ${name}`, [rawLink(name)]]),
  ['a repeated name', [link('a'), link('a')]],
  ['names out of order', [link('b'), link('a')]],
  ['a cut entry', [link('a').subarray(0, -1)]],
  ['a set-user-id bit', [Buffer.from('00016109ed00000000', 'hex')]],
  ['an unknown kind', [Buffer.from('030161', 'hex')]],
] as [string, Uint8Array[]][])('a listing with %j is refused', (_, entries) => {
  expect(() => listReferences(encodeListing(entries))).toThrow('the source is not valid');
});

test('an index cannot repeat a name, or refer to an index', () => {
  const listing = encodeListing([link('a')]);
  const name = hashObject(listing);
  expect(() => walk(listing, encodeIndex([name, name]))).toThrow('repeated or out of order');
  const inner = encodeIndex([name]);
  expect(() => walk(listing, inner, encodeIndex([hashObject(inner)]))).toThrow('not a listing');
});

test('a few objects that stand for countless directories are refused', () => {
  const objects = [encodeListing([])];
  while (objects.length < 40) {
    const below = { kind: 'directory', mode: 0o755, hash: hashObject(objects.at(-1)!) } as const;
    objects.push(encodeListing(['a', 'b'].map((name) => encodeEntry({ name, ...below }))));
  }
  expect(() => walk(...objects)).toThrow(`at most ${limits.sourceFiles} directories`);
});

test.each([
  [[empty('a'), empty('a')], 'appears twice'],
  [[empty('a'), empty('a/b')], 'is below a file'],
  [[empty('/a')], 'not the name of a file'],
  [[empty(`${'d/'.repeat(1024)}f`)], 'bytes in a path'],
  [[{ ...empty('a'), size: limits.sourceBytes + 1 }], `at most ${limits.sourceBytes} bytes`],
])('items that make no source are refused (%#)', (items, message) => {
  expect(() => buildSource(items as SourceItem[], hashObject)).toThrow(message);
});

test('batches keep their objects, and fit their limits', () => {
  const objects = [...splitIntoChunks(Buffer.alloc(1e6)), ...Array(3000).fill(Buffer.of(0))];
  const batches = Array.from(groupIntoBatches(objects), encodeBatch);
  expect(Math.max(...batches.map(({ length }) => length))).toBeLessThan(limits.sourceBatchBytes);
  const decoded = batches.map(decodeBatch);
  expect(Math.max(...decoded.map(({ length }) => length))).toBe(limits.sourceBatchObjects);
  expect(decoded.flat().map(hashObject)).toEqual(objects.map(hashObject));
});

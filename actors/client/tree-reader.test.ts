import { expect, test } from 'vitest';
import { silentLog } from '../testing/silent-log.ts';
import { VirtualWorld } from '../testing/virtual-world.ts';
import type { CoordClient } from './contract.ts';
import { type ReadRecord, type TreeCache, TreeReader } from './tree-reader.ts';

test('each znode is read once, whatever the page size, including reads queued by handlers', () => {
  const { clock } = new VirtualWorld();
  const nodes = new Map(Array.from({ length: 1200 }, (_, index) => [`/n/${index}`, index]));
  const waiting: (() => void)[] = [];
  const client = {
    request: (
      name: string,
      { paths = [] }: { paths?: string[] },
      result: (given: object) => void,
    ) => {
      const found = paths.slice(0, 7).map((path) => {
        const data = nodes.get(path);
        return data === undefined ? null : Uint8Array.of(data % 256);
      });
      const children = [...nodes.keys()].map((path) => path.slice(3));
      const value = { sync: {}, children: { children, more: false }, 'get.bulk': { found } }[name];
      waiting.push(() => result({ ok: true, value }));
    },
  } as unknown as CoordClient;
  const reader = new TreeReader({ client, clock, log: silentLog });
  const read = new Map<string, number | undefined>();
  let ends = 0;
  const get = (path: string, then?: () => void) =>
    reader.get(path, (data) => {
      expect(read.has(path)).toBe(false);
      read.set(path, data?.[0]);
      then?.();
    });
  reader.start(
    '/n',
    () => reader.children('/n', (name) => get(`/n/${name}`, () => get(`/n/${name}/state`))),
    () => ends++,
  );
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) next();
  expect(ends).toBe(1);
  expect(read.size).toBe(2 * nodes.size);
  expect(read.get('/n/300')).toBe(300 % 256);
  expect(read.get('/n/300/state')).toBeUndefined();
});

test('the next reader picks up changes made during paging, and znodes left unread by a cancellation', () => {
  const { clock } = new VirtualWorld();
  /** Maps each name to the zxid of its last change, which is also its data. */
  const nodes = new Map(['a', 'b', 'c', 'd'].map((name) => [name, 1]));
  let zxid = 1;
  const waiting: (() => void)[] = [];
  const buildReply = (name: string, { after = '', changedSince = 0, paths = [] as string[] }) => {
    if (name === 'get.bulk')
      return { found: paths.map((path) => Uint8Array.of(nodes.get(path.slice(3))!)) };
    const rest = [...nodes.keys()].filter((each) => each > after);
    const children = rest.slice(0, 2);
    const changed = children.flatMap((each, at) => (nodes.get(each)! > changedSince ? [at] : []));
    return { children, changed, more: rest.length > 2, zxid };
  };
  const client = {
    request: (name: string, request: object, result: (given: object) => void) =>
      waiting.push(() => result({ ok: true, value: buildReply(name, request) })),
  } as unknown as CoordClient;
  const cache: TreeCache = new Map();
  /** `between` is called after each reply. */
  const readAll = (between: (results: number, reader: TreeReader) => void = () => undefined) => {
    const reader = new TreeReader({ client, clock, log: silentLog, cache: cache });
    const found: string[] = [];
    const read: ReadRecord<string> = (name, keep) =>
      reader.get(`/n/${name}`, (data) => keep(`${name}${data![0]}`));
    const begin = () => reader.records('/n', read, (value) => found.push(value));
    reader.start('/n', begin, () => undefined);
    for (let results = 1; waiting.length > 0; results++) {
      waiting.shift()!();
      between(results, reader);
    }
    return found.sort().join();
  };

  // The replies are: `sync`, two pages, the data.
  expect(readAll((results, reader) => results === 3 && reader.cancel())).toBe('');
  expect(readAll()).toBe('a1,b1,c1,d1');
  expect(readAll((results) => results === 2 && nodes.set('a', ++zxid))).toBe('a1,b1,c1,d1');
  nodes.delete('c');
  expect(readAll()).toBe('a2,b1,d1');
});

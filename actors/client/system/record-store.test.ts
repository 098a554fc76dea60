import { expect, test } from 'vitest';
import type { RecordReader } from '../tree-reader.ts';
import { RecordStore } from './record-store.ts';

const take = (store: RecordStore, only?: 'puts') =>
  store.takeChanges([], only).map((group) => group.map(({ op, path }) => `${op} ${path}`).join());

test('writes the last change of each record, with its missing parents', () => {
  const store = new RecordStore('/r');
  for (const name of ['a/b', 'brief', 'c', 'a/b']) store.put(name, {});
  store.delete('brief');
  expect(take(store)).toEqual(['create /r,create /r/a,create /r/a/b', 'create /r/c']);
  store.delete('a/b');
  store.delete('c');
  store.put('c', {});
  expect(take(store, 'puts')).toEqual(['set /r/c']);
  expect(take(store)).toEqual(['delete /r/a/b']);
  expect([take(store), store.hasChildren('a')]).toEqual([[], false]);
});

test('skips a damaged record, and overwrites it later', () => {
  const znodes: Record<string, string> = { '/r': '', '/r/good': '1', '/r/torn': '{' };
  const found: unknown[] = [];
  const reader: RecordReader = {
    get: (path, handler) => handler(Buffer.from(znodes[path]!)),
    children: (_, handler) => ['good', 'torn'].forEach(handler),
    skip: (path) => found.push(`skipped ${path}`),
  };
  const store = new RecordStore('/r');
  store.recoverAll(reader, (name, stored) => found.push([name, stored]));
  expect(found).toEqual([['good', 1], 'skipped /r/torn']);
  for (const name of ['torn', 'new']) store.put(name, {});
  expect([take(store), store.skipped.size]).toEqual([['set /r/torn', 'create /r/new'], 0]);
});

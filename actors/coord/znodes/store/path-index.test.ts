import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { scaleRuns } from '#tests/long-form.ts';
import { ByteView } from '../../codec/byte-view.ts';
import { NO_NODE, NodeStore } from './node-store.ts';
import { PathIndex } from './path-index.ts';
import { PathKey } from './path-key.ts';

const toView = (text: string) => new ByteView(Buffer.from(text));

/** An index together with a map of the expected results. */
function indexed() {
  const store = new NodeStore();
  const index = new PathIndex(store);
  const there = new Map<string, number>();
  const add = (path: string) => {
    const number = store.allocate();
    const added = index.add(path, number);
    expect(added).toBe(!there.has(path));
    if (added) there.set(path, number);
  };
  const remove = (path: string) => {
    const number = there.get(path)!;
    index.delete(path);
    store.release(number);
    there.delete(path);
  };
  return { store, index, there, add, remove };
}

describe('the path index', () => {
  test('behaves like a map, across any adds and deletes', async () => {
    const path = fc.integer({ min: 0, max: 60 }).map((name) => `/parent/${name}`);
    await fc.assert(
      fc.property(fc.array(path, { maxLength: 300 }), (paths) => {
        const { index, there, add, remove } = indexed();
        for (const [step, one] of paths.entries()) {
          if (there.has(one) && step % 3 !== 0) remove(one);
          else add(one);
          expect(index.size).toBe(there.size);
          expect(index.get(one)).toBe(there.get(one) ?? NO_NODE);
        }
        for (let name = 0; name <= 60; name++) {
          const one = `/parent/${name}`;
          expect(index.get(one)).toBe(there.get(one) ?? NO_NODE);
        }
      }),
      { numRuns: scaleRuns(200) },
    );
  });

  test('finds each of many thousands of paths, and no deleted one', () => {
    const { store, index, there, add, remove } = indexed();
    const paths = Array.from({ length: 20_000 }, (_, at) => `/a/${at % 100}/member-${at}`);
    for (const path of paths) add(path);
    for (const path of paths.slice(0, 10_000)) remove(path);
    for (const path of paths) expect(index.get(path)).toBe(there.get(path) ?? NO_NODE);
    expect(index.size).toBe(10_000);
    for (const [path, number] of there) expect(store.getPath(number)).toBe(path);
  });

  test('finds the same node by bytes as by string, for any length and script', () => {
    const { store, index, there, add, remove } = indexed();
    const lengths = [1, 2, 3, 4, 5, 15, 16, 17, 341, 342, 1022, 1023, 1024, 1025, 1365];
    const paths = lengths.flatMap((length) => ['a', 'é', '語'].map((c) => `/${c.repeat(length)}`));
    for (const path of paths) add(path);
    // Enough other paths to evict these from the path cache.
    for (let other = 0; other < 5000; other++) add(`/other-${other}`);
    for (const path of paths.filter((_, at) => at % 4 === 0)) remove(path);
    for (const path of [...paths, `/${'a'.repeat(20_000)}`, '/a\0', '']) {
      const bytes = toView(`before${path}behind`);
      const number = there.get(path) ?? NO_NODE;
      expect(index.get(path)).toBe(number);
      expect(index.intern(bytes, 6, bytes.length - 12)).toBe(path);
      expect(index.get(path)).toBe(number);
      if (number !== NO_NODE) expect(store.getPath(number)).toBe(path);
    }
  });

  test('inserts the given path, whatever was looked up in between', () => {
    const { store, index, there, add } = indexed();
    const tooLong = toView(`/${'a'.repeat(20_000)}`);
    const between = [() => index.intern(tooLong, 0, tooLong.length), () => index.get('/other')];
    for (const [at, look] of between.entries()) {
      index.intern(toView(`/${at}`), 0, 2);
      look();
      add(`/${at}`);
    }
    expect(index.get('/other')).toBe(NO_NODE);
    for (const [path, number] of there) {
      expect(index.get(path)).toBe(number);
      expect(store.getPath(number)).toBe(path);
    }
  });

  test('distinguishes two paths with the same hash', () => {
    const { index, there, add, remove } = indexed();
    const twins = ['/node-150804', '/node-190000'];
    const key = new PathKey();
    expect(new Set(twins.map((path) => key.setText(path) && key.hash)).size).toBe(1);
    for (const change of [add, remove])
      for (const changed of twins) {
        change(changed);
        for (const path of twins) expect(index.get(path)).toBe(there.get(path) ?? NO_NODE);
      }
  });

  test('does not return a cached result after the path has changed', () => {
    const { index, there, add, remove } = indexed();
    expect(index.intern(toView('/a'), 0, 2)).toBe('/a');
    add('/a');
    expect(index.get('/a')).toBe(there.get('/a'));
    remove('/a');
    expect(index.get('/a')).toBe(NO_NODE);
  });
});

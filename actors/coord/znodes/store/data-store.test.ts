import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { scaleRuns } from '#tests/long-form.ts';
import { NO_DATA, NULL_DATA } from '../model/data.ts';
import { hasher } from '../model/hash.ts';
import { DataStore } from './data-store.ts';

describe('the data store', () => {
  test('returns what was stored, across any puts and releases', async () => {
    const length = fc.constantFrom(0, 1, 15, 16, 17, 128, 1023, 1024, 1025, 70_000);
    const step = fc.record({ length, fill: fc.nat(255), gone: fc.nat() });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const store = new DataStore();
        const kept: { reference: number; data: Uint8Array }[] = [];
        for (const { length: bytes, fill, gone } of steps) {
          const data = new Uint8Array(bytes).fill(fill);
          kept.push({ reference: store.put(data), data: data.slice() });
          data.fill(fill ^ 0xff);
          if (gone % 3 === 0) {
            const [left] = kept.splice(gone % kept.length, 1);
            store.release(left!.reference, left!.data.length);
          }
          for (const { reference, data: before } of kept)
            expect(store.get(reference, before.length)).toEqual(before);
        }
      }),
      { numRuns: scaleRuns(50) },
    );
  });

  test('replaces data of any length without affecting neighboring blocks', async () => {
    const lengths = [0, 1, 15, 16, 17, 32, 1009, 1024, 1025, 1040];
    const data = fc.oneof(
      fc.constant(NULL_DATA),
      fc
        .tuple(fc.constantFrom(...lengths), fc.nat(255))
        .map(([length, fill]) => new Uint8Array(length).fill(fill)),
    );
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(2), data), { minLength: 40 }), (steps) => {
        const store = new DataStore();
        const kept = [0, 1, 2].map(() => ({ reference: store.put(NO_DATA), data: NO_DATA }));
        for (const [at, next] of steps) {
          const { reference, data: former } = kept[at]!;
          kept[at] = { reference: store.replace(reference, former.length, next), data: next };
          for (const one of kept) {
            const got = store.get(one.reference, one.data.length);
            expect(Buffer.compare(got, one.data)).toBe(0);
            expect(got === NULL_DATA).toBe(one.data === NULL_DATA);
          }
        }
      }),
    );
  });

  test.each([100, 2000])('reuses the block whose %d bytes were replaced by fewer', (length) => {
    const store = new DataStore();
    const reference = store.put(new Uint8Array(length));
    store.replace(reference, length, new Uint8Array(1));
    expect(store.put(new Uint8Array(length))).toBe(reference);
  });

  test('returns copies', () => {
    const store = new DataStore();
    for (const length of [10, 5000]) {
      const reference = store.put(new Uint8Array(length).fill(1));
      store.get(reference, length).fill(2);
      expect(store.get(reference, length)).toEqual(new Uint8Array(length).fill(1));
    }
  });

  test('distinguishes null from empty data', () => {
    const store = new DataStore();
    expect(store.get(store.put(NULL_DATA), 0)).toBe(NULL_DATA);
    expect(store.get(store.put(new Uint8Array(0)), 0)).toBe(NO_DATA);
  });

  test('hashes data as plain bytes, wherever they are stored', async () => {
    const store = new DataStore();
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 1100 }), (data) => {
        store.hash(store.put(data), data.length);
        const { high, low } = hasher;
        hasher.begin(3);
        hasher.bytes(data);
        expect([high, low]).toEqual([hasher.high, hasher.low]);
      }),
    );
  });

  test.each([100, 2000])('reuses released references of %d bytes', (length) => {
    const store = new DataStore();
    const references = Array.from({ length: 1000 }, () => store.put(new Uint8Array(length)));
    for (const reference of references) store.release(reference, length);
    const again = Array.from({ length: 1000 }, () => store.put(new Uint8Array(length + 5)));
    expect(new Set(again)).toEqual(new Set(references));
    expect(references).not.toContain(store.put(new Uint8Array(length)));
  });
});

import { describe, expect, it } from 'vitest';
import { ByteView } from './byte-view.ts';
import { ByteReader, ByteWriter } from './bytes.ts';

const aroundPowers = (bitsMax: number) =>
  Array.from({ length: bitsMax }, (_, bits) => [2 ** bits, 2 ** (bits + 1) - 1]).flat();

/** Encodes a number with empty continuation bytes before its last byte. */
const padded = (count: number, last: number) =>
  new ByteReader(Uint8Array.of(...new Array<number>(count).fill(0x80), last));

describe('a number', () => {
  it.each([
    ['varuint', [0, ...aroundPowers(53)]],
    ['varint', [0, ...aroundPowers(52).flatMap((value) => [value, -value])]],
  ] as const)('of each length survives a round trip: %s', (form, values) => {
    const writer = new ByteWriter();
    for (const value of values) writer[form](value);
    const reader = new ByteReader(writer.take());
    expect(values.map(() => reader[form]())).toEqual(values);
    expect(reader.remaining).toBe(0);
  });

  it.each([1, 3, 4, 7])('with %i superfluous bytes is rejected', (count) => {
    expect(() => padded(count, 0).varuint()).toThrow('overlong');
  });

  it.each([7, 8, 200])('of 2^53 or more is rejected, after %i bytes', (count) => {
    expect(() => padded(count, 16).varuint()).toThrow('too large');
  });
});

describe('expected bytes', () => {
  const bytes = Uint8Array.of(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10).subarray(1);

  it('are skipped only if all of them match', () => {
    const reader = new ByteReader(bytes);
    for (const at of bytes.keys())
      expect(reader.skipEqual(new ByteView(bytes.with(at, 0)))).toBe(false);
    expect([reader.skipEqual(new ByteView(bytes)), reader.remaining]).toEqual([true, 0]);
  });

  it('are not matched beyond the end', () => {
    const reader = new ByteReader(bytes);
    reader.end -= 1;
    expect(reader.skipEqual(new ByteView(bytes))).toBe(false);
  });
});

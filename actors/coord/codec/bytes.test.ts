import { describe, expect, it } from 'vitest';
import { ByteReader, ByteWriter } from './bytes.ts';
import { Span } from './span.ts';

const aroundPowers = (bitsMax: number) =>
  Array.from({ length: bitsMax }, (_, bits) => [2 ** bits, 2 ** (bits + 1) - 1]).flat();

/** So many bytes that say "more follows" and nothing else, then the last. */
const padded = (count: number, last: number) =>
  new ByteReader(Uint8Array.of(...new Array<number>(count).fill(0x80), last));

describe('a number', () => {
  it.each([
    ['varuint', [0, ...aroundPowers(53)]],
    ['varint', [0, ...aroundPowers(52).flatMap((value) => [value, -value])]],
  ] as const)('of each length is read as it was written: %s', (form, values) => {
    const writer = new ByteWriter();
    for (const value of values) writer[form](value);
    const reader = new ByteReader(writer.take());
    expect(values.map(() => reader[form]())).toEqual(values);
    expect(reader.left).toBe(0);
  });

  it.each([1, 3, 4, 7])('with %i needless bytes is refused', (count) => {
    expect(() => padded(count, 0).varuint()).toThrow('needless');
  });

  it.each([7, 8, 200])('of 2^53 or more is refused, behind %i bytes', (count) => {
    expect(() => padded(count, 16).varuint()).toThrow('too large');
  });
});

describe('bytes that are expected', () => {
  const bytes = Uint8Array.of(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10).subarray(1);

  it('are passed over only where each is the same', () => {
    const reader = new ByteReader(bytes);
    for (const at of bytes.keys())
      expect(reader.skipEqual(new Span(bytes.with(at, 0)))).toBe(false);
    expect([reader.skipEqual(new Span(bytes)), reader.left]).toEqual([true, 0]);
  });

  it('are not looked for behind the end', () => {
    const reader = new ByteReader(bytes);
    reader.end -= 1;
    expect(reader.skipEqual(new Span(bytes))).toBe(false);
  });
});

import { expect, test } from 'vitest';
import { LineCutter } from './line-cutter.ts';

const bytes = (text: string) => new TextEncoder().encode(text);

test('lines are whole wherever the pieces end, in the middle of a character too', () => {
  const text = 'one\n\nzwölf → 12\nrest';
  for (let length = 1; length <= bytes(text).length; length += 1) {
    const cutter = new LineCutter();
    const lines: string[] = [];
    for (let from = 0; from < bytes(text).length; from += length)
      lines.push(...cutter.add(bytes(text).subarray(from, from + length)));
    expect([...lines, ...cutter.rest()]).toEqual(['one', '', 'zwölf → 12', 'rest']);
  }
});

test('a line that never ends is told in parts, and nothing of it is kept', () => {
  const cutter = new LineCutter();
  const piece = bytes('x'.repeat(64 * 1024));
  const lines = Array.from({ length: 100 }, () => cutter.add(piece)).flat();
  expect(lines.length).toBeGreaterThan(4);
  const rest = cutter.rest();
  expect([...lines, ...rest].join('')).toHaveLength(100 * piece.length);
  expect(rest.join('').length).toBeLessThan(2 * 1024 * 1024);
});

test('a character that was cut off at the end is told as one that cannot be read', () => {
  const cutter = new LineCutter();
  expect(cutter.add(bytes('ö').subarray(0, 1))).toEqual([]);
  expect(cutter.rest()).toEqual(['\ufffd']);
});

import { expect, test } from 'vitest';
import { LineSplitter } from './line-splitter.ts';

const bytes = (text: string) => new TextEncoder().encode(text);

test('lines are reassembled wherever chunks end, even inside a character', () => {
  const text = 'one\n\nzwölf → 12\nrest';
  for (let length = 1; length <= bytes(text).length; length += 1) {
    const splitter = new LineSplitter();
    const lines: string[] = [];
    for (let from = 0; from < bytes(text).length; from += length)
      lines.push(...splitter.add(bytes(text).subarray(from, from + length)));
    expect([...lines, ...splitter.flush()]).toEqual(['one', '', 'zwölf → 12', 'rest']);
  }
});

test('an endless line is emitted in parts, with bounded memory', () => {
  const splitter = new LineSplitter();
  const piece = bytes('x'.repeat(64 * 1024));
  const lines = Array.from({ length: 100 }, () => splitter.add(piece)).flat();
  expect(lines.length).toBeGreaterThan(4);
  const rest = splitter.flush();
  expect([...lines, ...rest].join('')).toHaveLength(100 * piece.length);
  expect(rest.join('').length).toBeLessThan(2 * 1024 * 1024);
});

test('a truncated last character becomes the replacement character', () => {
  const splitter = new LineSplitter();
  expect(splitter.add(bytes('ö').subarray(0, 1))).toEqual([]);
  expect(splitter.flush()).toEqual(['\ufffd']);
});

import { expect, test } from 'vitest';
import { decodeLines, LineSplitter, prefixLines } from './line-splitter.ts';

function split(bytes: Buffer, chunkBytes: number): Buffer[] {
  const splitter = new LineSplitter();
  const all = [];
  for (let from = 0; from < bytes.length; from += chunkBytes)
    all.push(...splitter.add(bytes.subarray(from, from + chunkBytes)));
  return [...all, ...splitter.flush()];
}

test('lines are reassembled wherever chunks end, even inside a character', () => {
  const bytes = Buffer.from('one\n\nzwölf → 12\nrest');
  for (let length = 1; length <= bytes.length; length += 1)
    expect(split(bytes, length).flatMap(decodeLines)).toEqual(['one', '', 'zwölf → 12', 'rest']);
});

test('an endless line is emitted in parts, with bounded memory and whole characters', () => {
  const text = '→'.repeat(2_000_000);
  const lines = split(Buffer.from(text), 64 * 1024).flatMap(decodeLines);
  expect(lines.join('') === text).toBe(true);
  expect(Math.max(...lines.map((line) => Buffer.byteLength(line)))).toBeLessThan(2 * 1024 * 1024);
});

test.each([4, 100])('a prefix changes no byte of any encoding, in chunks of %i', (length) => {
  const latin1 = Buffer.from('zwölf $&\n\nend', 'latin1');
  const prefixed = split(latin1, length).map((lines) => prefixLines('é$& │ ', lines));
  const expected = ['zwölf $&\n', '\n', 'end\n'].flatMap((line) => [
    Buffer.from('é$& │ '),
    Buffer.from(line, 'latin1'),
  ]);
  expect(Buffer.concat(prefixed)).toEqual(Buffer.concat(expected));
});

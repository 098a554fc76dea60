import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { COMMENT_LINES, decodePem, decodeSecret, decodeText, decodeVerbatim } from './user-text.ts';

const latin1 = (text: string) => Buffer.from(text, 'latin1');
const encoders = [
  (text: string) => Buffer.from(text),
  (text: string) => Buffer.from(`\uFEFF${text}`),
  (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le'),
  (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(),
];

test('neither the encoding nor the line ends change a text', async () => {
  const line = fc.string({ unit: 'binary' }).map((text) => text.replace(/[\0\r\n\uFEFF]/g, ''));
  const ending = fc.constantFrom('\n', '\r\n', '\r');
  await fc.assert(
    fc.property(fc.array(line), ending, fc.constantFrom(...encoders), (lines, end, encode) => {
      expect(decodeText(encode(lines.join(end)), 'f')).toBe(lines.join('\n'));
      expect(decodeVerbatim(encode(lines.join(end)), 'f')).toBe(lines.join(end));
      expect(decodeSecret(encode((lines[0] ?? '') + end), 'f')).toBe(lines[0] ?? '');
    }),
  );
});

test.each([
  [latin1('A=1\nV=grün\n'), 'f is not UTF-8 text: line 2 has a character in another encoding'],
  [Buffer.from('a\n', 'utf16le'), 'f is not UTF-8 text: line 1 has a NUL'],
  [latin1('\xff\xfe\0\0a\0\0\0'), 'f is not UTF-16LE text: line 1 has a NUL'],
  [latin1('\xfe\xff\0a\0'), 'f is not UTF-16BE text: line 1'],
  [Buffer.from('ü').subarray(0, 1), 'f is not UTF-8 text'],
])('refuses %j', (bytes, message) => {
  expect(() => decodeText(bytes, 'f')).toThrow(message);
});

test('a replacement character that is written in the file is a letter like any other', () => {
  expect(decodeText(Buffer.from('\uFFFD'), 'f')).toBe('\uFFFD');
});

test('only the parts that are never used may have other bytes', () => {
  expect(decodeText(latin1('# März\nA=1'), 'f', COMMENT_LINES)).toMatch(/\nA=1$/);
  expect(() => decodeText(latin1('# März\nA=ä'), 'f', COMMENT_LINES)).toThrow('line 2');
  expect(decodePem(latin1('Jürgen\r\n-----BEGIN'), 'f')).toMatch(/\n-----BEGIN$/);
});

test('blank lines after a password are no part of it, unlike its spaces', () => {
  expect(decodeSecret(Buffer.from('a \r\n\r\n  '), 'f')).toBe('a ');
});

test('a secret of several lines keeps its line ends', () => {
  expect(decodeSecret(Buffer.from('\uFEFFa\r\nb\r\n'), 'f')).toBe('a\r\nb\r\n');
});

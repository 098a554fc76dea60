import { expect, test } from 'vitest';
import { includesNumber, parseSubmission, uniteRanges } from './in-use.ts';

test('too many ranges lose their smallest gaps, and no number', () => {
  const ranges = [100, 1, 2, 4, 103].map((number) => [number, number] as const);
  expect(uniteRanges(ranges, 9).join(' ')).toBe('1,2 4,4 100,100 103,103');
  const two = uniteRanges(ranges, 2);
  const included = [0, 1, 4, 5, 99, 100, 103, 104].filter((one) => includesNumber(two, one));
  expect(included).toEqual([1, 4, 100, 103]);
});

test.each([
  ['job-0123456789.0000000a10.1', { number: 36, atMs: 10 }],
  ['key-0123456789abcdef_7.0000000a10.2r1', { number: 36, atMs: 10 }],
  ['36-10', { number: 36, atMs: 10 }],
  ['spark-0123456789abcdef0123.0000000a10.1', undefined],
  ['drafts', undefined],
])('the directory %s belongs to %j', (name, expected) => {
  expect(parseSubmission(name)).toEqual(expected);
});

import { expect, test } from 'vitest';
import { editDistance, findClosestWord } from '#protocol/core/suggest.ts';
import {
  collectStates,
  parseNumber,
  parseSecondsOption,
  parseSizeOption,
} from '../core/arguments.ts';
import { formatPairs, formatPercent, formatTable } from './table.ts';

test.each([
  [null, '-'],
  [0, '0 %'],
  [0.12345, '12.3 %'],
  [1, '100 %'],
])('%d is %s', (ratio, text) => expect(formatPercent(ratio)).toBe(text));

test('column widths ignore colours', () => {
  const rows = [
    { name: 'é', count: 1 },
    { name: 'long', count: undefined },
  ];
  const columns = [
    {
      title: 'N',
      value: (row: (typeof rows)[number]) => row.name,
      paint: (text: string) => (text === 'long' ? `\u001b[31m${text}\u001b[39m` : text),
    },
    { title: 'COUNT', align: 'right' as const, value: (row: (typeof rows)[number]) => row.count },
  ];
  expect(formatTable(columns, rows)).toBe(
    'N     COUNT\né         1\n\u001b[31mlong\u001b[39m      -\n',
  );
  expect(
    formatPairs([
      ['a', '1'],
      ['long', '2'],
    ]),
  ).toBe('a     1\nlong  2\n');
});

test.each([
  ['512', 512],
  ['64m', 64],
  ['1.5g', 1536],
  ['1GiB', 1024],
  ['2t', 2 * 1024 * 1024],
  ['1024k', 1],
])('the size %s is %d MiB', (text, amount) => expect(parseSizeOption(text)).toBe(amount));

test.each([
  ['30', 30],
  ['90s', 90],
  ['5m', 300],
  ['1.5h', 5400],
  ['250ms', 0.25],
])('the time %s is %d s', (text, amount) => expect(parseSecondsOption(text)).toBe(amount));

test.each(['', 'x', '1x', '-1', 'g', 'NaN', 'Infinity', '1e400'])(
  '%j is not a valid number, size or time',
  (text) => {
    expect(() => parseNumber(text)).toThrow();
    expect(() => parseSizeOption(text)).toThrow();
    expect(() => parseSecondsOption(text)).toThrow();
  },
);

test('states accept short names and lists', () => {
  expect(collectStates('running,TASK_LOST')).toEqual(['TASK_RUNNING', 'TASK_LOST']);
  expect(collectStates('Queued', ['TASK_LOST'])).toEqual(['TASK_LOST', 'TASK_QUEUED']);
});

test.each([
  ['', '', 0],
  ['abc', 'abc', 0],
  ['abc', 'acb', 1],
  ['kitten', 'sitting', 3],
  ['', 'abc', 3],
])('the edit distance of %j and %j is %i', (a, b, distance) => {
  expect(editDistance(a, b)).toBe(distance);
  expect(editDistance(b, a)).toBe(distance);
});

test.each([
  ['sumbit', 'submit'],
  ['statsu', 'status'],
  ['xyzzy', undefined],
])('%s suggests %s', (word, meant) => {
  expect(findClosestWord(word, ['submit', 'status', 'ps'])).toBe(meant);
});

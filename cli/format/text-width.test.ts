import { expect, test } from 'vitest';
import { formatTable } from './table.ts';
import { measureWidth, truncate } from './text-width.ts';

test.each([
  ['plain', 5],
  ['漢字', 4],
  ['e\u0301', 1],
  ['👩‍🔬', 2],
])('%s takes %i columns', (text, width) => expect(measureWidth(text)).toBe(width));

test.each([
  ['abcdef', 4, 'abc…'],
  ['漢字漢字', 4, '漢…'],
  ['e\u0301e\u0301e\u0301', 2, 'e\u0301…'],
  ['abc', 3, 'abc'],
])('%s truncated to %i columns is %s', (text, width, expected) => {
  expect(truncate(text, width)).toBe(expected);
});

test('a table aligns wide characters', () => {
  const columns = [
    { title: 'A', value: (row: string) => row },
    { title: 'B', value: () => 'x' },
  ];
  expect(formatTable(columns, ['漢字', 'a'])).toBe('A     B\n漢字  x\na     x\n');
});

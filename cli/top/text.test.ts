import { describe, expect, test } from 'vitest';
import { escapeControls } from '../format/sanitize.ts';
import { createPainter, cutLine, divideRows, fitCell, justify, renderBar } from './text.ts';

const plain = createPainter(false);

test.each([
  [{ used: 0, allocated: 0, total: 4 }, '········'],
  [{ used: 1, allocated: 2, total: 4 }, '██▒▒····'],
  [{ used: 3, allocated: 2, total: 4 }, '██████··'],
  [{ used: 0, allocated: 4, total: 4 }, '▒▒▒▒▒▒▒▒'],
  [{ used: 9, allocated: 4, total: 4 }, '████████'],
  // A tiny amount is visible, and a nearly full bar is not full.
  [{ used: 0.01, allocated: 0.01, total: 400 }, '█·······'],
  [{ used: 0, allocated: 399, total: 400 }, '▒▒▒▒▒▒▒·'],
  [{ used: 1, allocated: 1, total: 0 }, '········'],
])('the bar of %j', (amounts, expected) => {
  expect(renderBar(amounts, 8, plain)).toBe(expected);
});

test('a cell has exactly the requested width', () => {
  expect(fitCell('abc', 5)).toBe('abc  ');
  expect(fitCell('abc', 5, 'right')).toBe('  abc');
  expect(fitCell('abcdef', 5)).toBe('abcd…');
  expect(fitCell('abc', 0)).toBe('');
});

test('a line is cut by visible width, and its colours are reset', () => {
  const red = createPainter(true)('red', 'abcdef');
  expect(cutLine('abcdef', 3)).toBe('abc');
  expect(cutLine('abc', 3)).toBe('abc');
  expect(cutLine(red, 6)).toBe(red);
  expect(escapeControls(cutLine(red, 3))).toBe('\u001b[31mabc\u001b[0m');
});

test('the right part is dropped if it does not fit', () => {
  expect(justify('ab', 'cd', 6)).toBe('ab  cd');
  expect(justify('ab', 'cd', 4)).toBe('ab');
});

describe('rows are divided fairly', () => {
  test.each([
    [[1, 2, 3], 10, [1, 2, 3]],
    [[2, 9, 9], 10, [2, 4, 4]],
    [[9, 9], 3, [2, 1]],
    [[9, 9], 0, [0, 0]],
    [[9, 9], -5, [0, 0]],
  ])('%j of %i', (wanted, rows, given) => {
    expect(divideRows(wanted, rows)).toEqual(given);
  });
});

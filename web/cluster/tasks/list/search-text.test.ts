import { expect, test } from 'vitest';
import {
  finishedWords,
  groupsIn,
  withGroupSwitched,
  withWordSwitched,
  wordsFor,
} from './search-text.ts';

test.each([
  ['', 'failed', 'state:failed'],
  ['train  state:waiting', 'failed', 'state:failed,waiting train'],
  ['state:failed,waiting train', 'failed', 'state:waiting train'],
  ['State:lost train', 'failed', 'train'],
] as const)('"%s" with %s switched is "%s"', (text, group, expected) => {
  expect(withGroupSwitched(text, group)).toBe(expected);
});

test('a single state lights the switch of its group, and a wrong one none', () => {
  expect(groupsIn('state:blocked,asleep running')).toEqual(['waiting']);
});

test('a word is added, and taken away', () => {
  expect(withWordSwitched('train', 'owner:me')).toBe('train owner:me');
  expect(withWordSwitched('owner:me train', 'owner:me')).toBe('train');
});

test('a key is not sent while its value is yet to be typed, unless it is unknown', () => {
  expect(finishedWords(' train role:')).toBe('train');
  expect(finishedWords('train colour:')).toBe('train colour:');
});

test('what is chosen is always a part of what was searched for', () => {
  expect(wordsFor('state:failed', new Set(['a', 'b']))).toBe('state:failed id:a,b');
  expect(wordsFor('state:failed', 'all')).toBe('state:failed');
  expect(wordsFor('', 'all')).toBe('*');
});

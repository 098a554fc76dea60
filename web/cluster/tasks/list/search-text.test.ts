import { expect, test } from 'vitest';
import {
  dropIncompleteTerm,
  getStateGroups,
  impliesCommands,
  toggleCalls,
  toggleGroup,
  toggleTerm,
  toSelectionQueries,
} from './search-text.ts';

test.each([
  ['', 'failed', 'state:failed'],
  ['train  state:waiting', 'failed', 'state:failed,waiting train'],
  ['state:failed,waiting train', 'failed', 'state:waiting train'],
  ['State:lost train', 'failed', 'train'],
] as const)('"%s" with %s toggled is "%s"', (text, group, expected) => {
  expect(toggleGroup(text, group)).toBe(expected);
});

test('a single state activates the filter of its group, and an invalid state none', () => {
  expect(getStateGroups('state:blocked,asleep running')).toEqual(['waiting']);
});

test('toggles a term on and off', () => {
  expect(toggleTerm('train', 'owner:me')).toBe('train owner:me');
  expect(toggleTerm('owner:me train', 'owner:me')).toBe('train');
});

test('a known key is not sent until its value is typed', () => {
  expect(dropIncompleteTerm(' train role:')).toBe('train');
  expect(dropIncompleteTerm('train colour:')).toBe('train colour:');
});

test('a selection always narrows the search, and has each task once', () => {
  const rows = new Map([
    ['b', { number: 2 }],
    ['b_1', { number: 2, arrayId: 'b' }],
    ['a', { number: 1 }],
  ]);
  expect(toSelectionQueries('state:failed', rows)).toEqual(['state:failed id:a,b']);
  expect(toSelectionQueries('', { upTo: 9 })).toEqual(['id:1-9']);
  expect(toSelectionQueries('', new Map())).toEqual([]);
});

test.each([
  ['', true, 'kind:call'],
  ['train state:failed', true, 'train state:failed kind:call'],
  ['kind:command train', false, 'train kind:call'],
  ['function:resize owner:me', false, 'owner:me'],
  ['key:order-7', false, 'key:order-7 kind:call'],
  ['1042', false, '1042 kind:call'],
])('"%s" implies commands: %s; with calls toggled it is "%s"', (text, isImplied, toggled) => {
  expect(impliesCommands(text)).toBe(isImplied);
  expect(toggleCalls(text)).toBe(toggled);
});

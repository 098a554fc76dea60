import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { lineWithValue, withValue } from '../../../protocol/tasks/arrays/array-values.ts';
import { arrayValue, withArray } from './arguments.ts';

test.each([
  ['1-500', { indices: '1-500' }],
  ['1-500%20', { indices: '1-500', atOnce: 20 }],
  ['1,3,5-9', { indices: '1,3,5-9' }],
])('--array %s', (text, expected) => expect(arrayValue(text)).toEqual(expected));

test.each(['', '5-1', '1-5%0', '1-2000000', 'a'])('--array %j is refused', (text) => {
  expect(() => arrayValue(text)).toThrow(/Expected/);
});

test.each([
  ['behind the command', ['wc', '-l', ':::', 'a', 'b c'], ['wc', '-l', '{}']],
  ['where it stands', ['cp', '{}', '/tmp', ':::', 'a', 'b c'], ['cp', '{}', '/tmp']],
  ['behind a line for the shell', ['gzip -9', ':::', 'a', 'b c'], ['gzip -9 {}']],
  ['by its variable', ['echo $MESOZOO_VALUE', ':::', 'a', 'b c'], ['echo $MESOZOO_VALUE']],
])('values go %s', (_, words, expected) => {
  expect(withArray(words, { atOnce: 2 })).toEqual({
    words: expected,
    array: { values: ['a', 'b c'], atOnce: 2 },
  });
});

test('without values nothing changes, and two kinds at once are refused', () => {
  expect(withArray(['true'], {})).toEqual({ words: ['true'] });
  expect(() => withArray(['true', ':::', 'a'], { array: { indices: '1-3' } })).toThrow(/one of/);
  expect(() => withArray(['true', ':::'], {})).toThrow(/one value or more/);
});

test('what would be taken for something else is refused', () => {
  expect(() => withArray(['echo', ':::', 'a', ':::', '1'], {})).toThrow(/one ::: only/);
  expect(() => withArray(['true'], { atOnce: 2 })).toThrow(/goes with/);
  expect(() => arrayValue('1-1000000000')).toThrow(/1000000 elements at the most/);
});

test.each(['a  b', '$& $$ $(id) *', `it's "so"`, '{}', ''])(
  'the value %j arrives as it is',
  (value) => {
    const printed = (words: string) => {
      const { command, env } = lineWithValue(`printf '<%s>' ${words}`, value);
      return execFileSync('/bin/sh', ['-c', command], { env, encoding: 'utf8' });
    };
    expect(withValue('-{}', value)).toBe(`-${value}`);
    expect(printed(`{} "{}.x" "'{}'"`)).toBe(`<${value}><${value}.x><'${value}'>`);
    expect(printed(`'{}' {/.}`)).toBe(`<${value}><${value}>`);
  },
);

test.each([
  ['d.1/a.tar.gz', 'd.1/a.tar a.tar.gz d.1 a.tar'],
  ['d.1/a', 'd.1/a a d.1 a'],
  ['a.c', 'a a.c . a'],
  ['/a', '/a a / a'],
])('the parts of %s', (value, parts) => expect(withValue('{.} {/} {//} {/.}', value)).toBe(parts));

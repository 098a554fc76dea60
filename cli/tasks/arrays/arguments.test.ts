import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { substituteInShellCommand, substituteValue } from '#protocol/tasks/arrays/array-values.ts';
import { FakeCluster } from '../../testing/fake-cluster.ts';
import { extractArray, parseArrayOption } from './arguments.ts';

test.each([
  ['1-500', { indices: '1-500' }],
  ['1-500%20', { indices: '1-500', atOnce: 20 }],
  ['1,3,5-9', { indices: '1,3,5-9' }],
])('--array %s', (text, expected) => expect(parseArrayOption(text)).toEqual(expected));

test.each(['', '5-1', '1-5%0', '1-2000000', 'a'])('--array %j is rejected', (text) => {
  expect(() => parseArrayOption(text)).toThrow(/Expected/);
});

test.each([
  ['after the command', ['wc', '-l', ':::', 'a', 'b c'], ['wc', '-l', '{}']],
  ['in place of {}', ['cp', '{}', '/tmp', ':::', 'a', 'b c'], ['cp', '{}', '/tmp']],
  ['after a shell string', ['gzip -9', ':::', 'a', 'b c'], ['gzip -9 {}']],
  ['after the last line', ['gzip -9\n', ':::', 'a', 'b c'], ['gzip -9 {}']],
  ['by its variable', ['echo $MESOZOO_VALUE', ':::', 'a', 'b c'], ['echo $MESOZOO_VALUE']],
])('values go %s', (_, words, expected) => {
  expect(extractArray(words, { atOnce: 2 })).toEqual({
    words: expected,
    array: { values: ['a', 'b c'], atOnce: 2 },
  });
});

test('a command without values is unchanged, and two sources of values are rejected', () => {
  expect(extractArray(['true'], {})).toEqual({ words: ['true'] });
  expect(() => extractArray(['true', ':::', 'a'], { array: { indices: '1-3' } })).toThrow(/one of/);
  expect(() => extractArray(['true', ':::'], {})).toThrow(/one value or more/);
});

test.each(['cd /tmp;', 'ls | ', 'wc -l # lines', "echo 'a"])(
  'no value is appended to %j',
  (line) => {
    expect(() => extractArray([line, ':::', 'a'], {})).toThrow(/write {} where it belongs/);
  },
);

test('ambiguous or oversized arrays are rejected', () => {
  expect(() => extractArray(['echo', ':::', 'a', ':::', '1'], {})).toThrow(/only one :::/);
  expect(() => extractArray(['true'], { atOnce: 2 })).toThrow(/requires --array/);
  expect(() => parseArrayOption('1-1000000000')).toThrow(/at most 1000000 elements/);
});

test.each(['a  b', '$& $$ $(id) *', `it's "so"`, '{}', ''])(
  'the value %j reaches the command unchanged',
  (value) => {
    const printed = (words: string) => {
      const { command, env } = substituteInShellCommand(`printf '<%s>' ${words}`, value);
      return execFileSync('/bin/sh', ['-c', command], { env, encoding: 'utf8' });
    };
    expect(substituteValue('-{}', value)).toBe(`-${value}`);
    expect(printed(`{} "{}.x" "'{}'"`)).toBe(`<${value}><${value}.x><'${value}'>`);
    expect(printed(`'{}' {/.}`)).toBe(`<${value}><${value}>`);
  },
);

test.each([
  ['d.1/a.tar.gz', 'd.1/a.tar a.tar.gz d.1 a.tar'],
  ['d.1/a', 'd.1/a a d.1 a'],
  ['a.c', 'a a.c . a'],
  ['/a', '/a a / a'],
])('path placeholders for %s', (value, parts) =>
  expect(substituteValue('{.} {/} {//} {/.}', value)).toBe(parts),
);

test('submit prints why it refuses an option for arrays', async () => {
  expect(await new FakeCluster().run('submit', '--max-fails', '2', '--', 'true')).toMatchObject({
    exitCode: 2,
    stderr: 'mesozoo: --max-fails requires --array, --each or :::\n',
  });
});

test.each([
  'echo :::: list',
  'echo ::: a :::+ b',
  'echo {1} ::: a',
  'cp {} out/{1/.}.txt ::: a',
  'echo {#} ::: a',
  'train --gpu={%} ::: a',
])('%s is refused, because only GNU parallel knows it', (line) => {
  expect(() => extractArray(line.split(' '), {})).toThrow('is not supported');
});

test.each([
  'parallel echo {#} :::: list',
  'echo {1}',
  'echo ${1} ${#} ::: a',
  'grep -P [a-z]{1}\\d{1}a{2} ::: a',
  'format {0}-{1} ::: a',
  'format {1}-{0} ::: a',
  'grep -E ^.{1}x ::: a',
])('%s is accepted', (line) => {
  expect(() => extractArray(line.split(' '), {})).not.toThrow();
});

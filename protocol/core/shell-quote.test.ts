import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { quoteShellWord, quoteShellWordIfNeeded } from './shell-quote.ts';

test.each(['', 'a  b', `it's "so"`, '$(id) `id` * \\', 'two\nlines'])(
  'sh reads %j back unchanged',
  (text) => {
    const script = `printf '<%s>' ${quoteShellWord(text)} ${quoteShellWordIfNeeded(text)}`;
    expect(execFileSync('/bin/sh', ['-c', script], { encoding: 'utf8' })).toBe(
      `<${text}><${text}>`,
    );
  },
);

test('a harmless word stays unquoted', () => {
  expect(quoteShellWordIfNeeded('cpus=4,mem=8G')).toBe('cpus=4,mem=8G');
});

/** Perl scripts have no type checker or linter, so Perl itself checks their syntax. */
import { spawnSync } from 'node:child_process';
import { globSync } from 'node:fs';
import { expect, test } from 'vitest';

const scripts = globSync(['**/*.pl', '../../cli/**/*.pl'], { cwd: import.meta.dirname });

test('finds the scripts', () => expect(scripts).not.toEqual([]));

test.each(scripts)('%s compiles', (script) => {
  expect(
    spawnSync('perl', ['-c', script], { cwd: import.meta.dirname, encoding: 'utf8' }).stderr,
  ).toBe(`${script} syntax OK\n`);
});

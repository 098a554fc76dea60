import { spawnSync } from 'node:child_process';
import { globSync } from 'node:fs';
import { expect, it } from 'vitest';
import { benchmarks } from './benchmarks.ts';

const cwd = import.meta.dirname;
const bench = (...args: string[]) =>
  spawnSync(process.execPath, ['main.ts', ...args], { cwd, encoding: 'utf8' });

it('lists every entry point, and only files that exist', () => {
  const files = benchmarks.map(({ file }) => file);
  expect(files).toEqual(expect.arrayContaining(globSync('*/**/main.ts', { cwd })));
  expect(globSync(files, { cwd })).toHaveLength(files.length);
});

it('refuses an unknown name, and lists the known ones', () => {
  expect(bench('cord')).toMatchObject({
    status: 2,
    stderr: expect.stringMatching(/no benchmark "cord".*^ {2}coord /ms),
  });
});

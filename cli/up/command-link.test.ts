import {
  chmodSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { linkCommand } from './command-link.ts';

let home: string;
let program: string;
let bin: string;
beforeEach(() => {
  home = realpathSync(mkdtempSync(join(tmpdir(), 'mesozoo-link-')));
  mkdirSync(join(home, 'repository', 'cli'), { recursive: true });
  program = join(home, 'repository', 'cli', 'mesozoo');
  writeFileSync(program, '#!/bin/sh\n');
  chmodSync(program, 0o755);
  bin = join(home, '.local', 'bin');
});
afterEach(() => rmSync(home, { recursive: true, force: true }));

test('a directory for the programs of the user is made where the PATH names it, and the link found again', () => {
  const env = { HOME: home, PATH: `/work/node_modules/.bin:${bin}:/usr/bin` };
  const made = linkCommand(program, env);
  expect(made.name).toBe('mesozoo');
  expect(made.told).toContain(join(bin, 'mesozoo'));
  expect(readlinkSync(join(bin, 'mesozoo'))).toBe(program);
  expect(linkCommand(program, env).name).toBe('mesozoo');
});

test('where no directory of the PATH is his, nothing is written, and it is said what to type', () => {
  const { name, told } = linkCommand(program, { HOME: home, PATH: '/usr/bin:/bin' });
  expect(name).toBe('npx mesozoo');
  expect(told).toContain(`export PATH="$PATH:${join(home, 'repository', 'cli')}"`);
  expect(existsSync(bin)).toBe(false);
});

test('another program of the name stays, wherever it stands on the PATH', () => {
  const other = join(home, 'other');
  mkdirSync(other);
  writeFileSync(join(other, 'mesozoo'), 'mine');
  const { name, told } = linkCommand(program, { HOME: home, PATH: `${bin}:${other}` });
  expect(name).toBe(program);
  expect(told).toContain(join(other, 'mesozoo'));
  expect(readFileSync(join(other, 'mesozoo'), 'utf8')).toBe('mine');
  expect(existsSync(join(bin, 'mesozoo'))).toBe(false);
});

test('a link of ours to a repository that is gone is made again, one to something else is not', () => {
  mkdirSync(bin, { recursive: true });
  symlinkSync('/gone/cli/mesozoo', join(bin, 'mesozoo'));
  expect(linkCommand(program, { HOME: home, PATH: bin }).name).toBe('mesozoo');
  expect(readlinkSync(join(bin, 'mesozoo'))).toBe(program);
  rmSync(join(bin, 'mesozoo'));
  symlinkSync('/gone/other', join(bin, 'mesozoo'));
  expect(linkCommand(program, { HOME: home, PATH: bin }).name).toBe(program);
  expect(lstatSync(join(bin, 'mesozoo')).isSymbolicLink()).toBe(true);
  expect(readlinkSync(join(bin, 'mesozoo'))).toBe('/gone/other');
});

test("Slurm's commands come beside it, and are mended where their repository is gone", () => {
  mkdirSync(bin, { recursive: true });
  symlinkSync('/gone/cli/slurm/bin/srun', join(bin, 'srun'));
  for (const _ of ['first', 'again']) {
    expect(linkCommand(program, { HOME: home, PATH: bin }).toldOfSlurm).toContain(
      `links in ${bin}`,
    );
    for (const name of ['sbatch', 'srun']) expect(existsSync(join(bin, name))).toBe(true);
  }
});

test('none of them comes where any one of a real Slurm is on the PATH', () => {
  writeFileSync(join(home, 'squeue'), 'real');
  const { toldOfSlurm } = linkCommand(program, { HOME: home, PATH: `${bin}:${home}` });
  expect(toldOfSlurm).toContain(join(home, 'squeue'));
  expect(existsSync(join(bin, 'sbatch'))).toBe(false);
});

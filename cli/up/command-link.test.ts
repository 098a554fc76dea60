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

test("creates the user's bin directory if it is on the PATH, and reuses the link", () => {
  const env = { HOME: home, PATH: `/work/node_modules/.bin:${bin}:/usr/bin` };
  const made = linkCommand(program, env);
  expect(made.name).toBe('mesozoo');
  expect(made.hint).toContain(join(bin, 'mesozoo'));
  expect(readlinkSync(join(bin, 'mesozoo'))).toBe(program);
  expect(linkCommand(program, env).name).toBe('mesozoo');
});

test('writes nothing and prints a hint if the PATH has no user directory', () => {
  const { name, hint } = linkCommand(program, { HOME: home, PATH: '/usr/bin:/bin' });
  expect(name).toBe('npx mesozoo');
  expect(hint).toContain(`export PATH="$PATH:${join(home, 'repository', 'cli')}"`);
  expect(existsSync(bin)).toBe(false);
});

test('keeps another program named mesozoo anywhere on the PATH', () => {
  const other = join(home, 'other');
  mkdirSync(other);
  writeFileSync(join(other, 'mesozoo'), 'mine');
  const { name, hint } = linkCommand(program, { HOME: home, PATH: `${bin}:${other}` });
  expect(name).toBe(program);
  expect(hint).toContain(join(other, 'mesozoo'));
  expect(readFileSync(join(other, 'mesozoo'), 'utf8')).toBe('mine');
  expect(existsSync(join(bin, 'mesozoo'))).toBe(false);
});

test('replaces a dangling link into a deleted clone, but no other link', () => {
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

test('links the Slurm commands too, and repairs their dangling links', () => {
  mkdirSync(bin, { recursive: true });
  symlinkSync('/gone/cli/slurm/bin/srun', join(bin, 'srun'));
  for (const _ of ['first', 'again']) {
    expect(linkCommand(program, { HOME: home, PATH: bin }).slurmHint).toContain(`linked in ${bin}`);
    for (const name of ['sbatch', 'srun']) expect(existsSync(join(bin, name))).toBe(true);
  }
});

test('links no Slurm command if a real one is on the PATH', () => {
  writeFileSync(join(home, 'squeue'), 'real');
  const { slurmHint } = linkCommand(program, { HOME: home, PATH: `${bin}:${home}` });
  expect(slurmHint).toContain(join(home, 'squeue'));
  expect(existsSync(join(bin, 'sbatch'))).toBe(false);
});

test('skips a directory of the PATH that cannot be searched', () => {
  // Unlike a mode, this also stops root.
  const loop = join(home, 'loop');
  symlinkSync(loop, loop);
  expect(linkCommand(program, { HOME: home, PATH: `${loop}:${bin}` }).name).toBe('mesozoo');
});

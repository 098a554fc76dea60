import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
  statSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { WriteBudget } from './budget.ts';
import { SafeTree } from './tree.ts';

const content = [Buffer.from('x')];
let around: string;
let tree: SafeTree;

beforeEach(() => {
  around = realpathSync(mkdtempSync(join(tmpdir(), 'mesozoo-tree-')));
  mkdirSync(join(around, 'in'));
  tree = new SafeTree(join(around, 'in'), new WriteBudget(around, 100_000));
});
afterEach(() => rmSync(around, { recursive: true }));

it.each<[string, () => unknown]>([
  ['a file above', () => tree.file('a/../../x', content)],
  ['a path from the root', () => tree.file(join(around, 'x'), content)],
  ['a directory above', () => tree.directory('../x')],
  ['a link to above', () => tree.symbolicLink('a/b', '../../x')],
  ['a link from the root', () => tree.symbolicLink('a', around)],
  ['a hard link to above', () => tree.hardLink('a', '../x')],
])('%s is refused', async (_, make) => {
  await expect(async () => make()).rejects.toThrow('leads out of the sandbox');
  expect(readdirSync(around)).toEqual(['in']);
});

it('checks a link against its real parent directory', () => {
  tree.symbolicLink('here', '.');
  expect(() => tree.symbolicLink('here/up', '..')).toThrow('leads out');
  expect(() => tree.hardLink('again', 'here')).toThrow(
    'hard link to something other than a regular file',
  );
  tree.symbolicLink('back', 'here/..');
  expect(readlinkSync(join(around, 'in/back'))).toBe('.');
});

it('keeps links that stay inside, replaces files but no directories, and drops setuid', async () => {
  await tree.file('lib/a', [Buffer.from('old')]);
  tree.symbolicLink('bin/a', '../lib/a');
  expect(statSync(await tree.file('lib/a', content, 0o4700)).mode & 0o7777).toBe(0o700);
  expect(readFileSync(join(around, 'in/bin/a'), 'utf8')).toBe('x');
  expect(() => tree.symbolicLink('bin', '.')).toThrow('both a file and a directory');
});

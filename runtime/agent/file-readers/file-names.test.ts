import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { decodeName, listNames } from './file-names.ts';
import { operations } from './operations.ts';

const root = mkdtempSync(join(tmpdir(), 'mesozoo-names-'));
const toPath = (name: string) => Buffer.from(join(root, name), 'latin1');
const SHOWN = ['a.csv', 'caf\\xE9.txt', 'cb.txt', 'd\\xFF', 'sub', 'z\\xED\\xA0\\x80'];

beforeAll(() => {
  for (const name of ['d\xFF/e\xFE', 'sub']) mkdirSync(toPath(name), { recursive: true });
  const files = ['a.csv', 'caf\xE9.txt', 'cb.txt', 'd\xFF/x.dat', 'd\xFF/e\xFE/y.log', 'sub/x.dat'];
  for (const name of [...files, 'z\xED\xA0\x80']) writeFileSync(toPath(name), '');
  writeFileSync(join(root, 'sub/\uFFFD.csv'), '');
});
afterAll(() => rmSync(root, { recursive: true }));

it('lists a name that is not UTF-8 with escapes, also in a sandbox', async () => {
  expect((await listNames(root)).map(({ name }) => name)).toEqual(SHOWN);
  expect(await operations.listSandbox(root, '')).toMatchObject(SHOWN.map((name) => ({ name })));
});

it('continues the listing of a closed directory after each of those names', () => {
  const script = join(import.meta.dirname, 'closed-files.pl');
  const next = ['', ...SHOWN.slice(0, -1)].map((after) => {
    const lines = execFileSync('perl', [script, 'list', '.', after, '1'], { cwd: root });
    return decodeName(Buffer.from(String(lines).split('\n')[1]!.split(' ')[0]!, 'hex')).name;
  });
  expect(next).toEqual(SHOWN);
});

it.each([
  ['*.txt', 'caf\\xE9.txt'],
  ['*/x.dat', 'd\\xFF'],
  ['**/*.dat', 'd\\xFF'],
  ['**/*.log', 'd\\xFF'],
  ['d*/*/y.log', 'd\\xFF'],
])('refuses the pattern %s, which would omit %s', async (pattern, name) => {
  await expect(operations.match([root], pattern)).rejects.toThrow(`${name}: its name is not UTF-8`);
});

it('accepts a pattern that matches nothing with or below such a name', async () => {
  const matches = await operations.match([root], '**/*.csv');
  expect(matches.map(({ path }) => path).sort()).toEqual(['a.csv', 'sub/\uFFFD.csv']);
});

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { readEnvFile } from './env-file.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-env-file-'));
afterAll(() => rmSync(directory, { recursive: true }));

function read(text: string) {
  writeFileSync(join(directory, 'env'), text);
  return readEnvFile(join(directory, 'env'));
}

test.each([
  ['A=a#b=$c', 'a#b=$c'],
  ['\r\n # comment\r\nexport A = a b # comment\r\n', 'a b'],
  ['A=', ''],
  ['A= # comment', ''],
  [String.raw`A="a\n\"b\" # \\ \x" # comment`, 'a\n"b" # \\ \\x'],
  ["A='one\n\\n two'\n", 'one\n\\n two'],
])('reads %j', (text, value) => {
  expect(read(text)).toEqual([['A', value]]);
});

test.each(['swordfish', 'B="swordfish', "B='sword' fish", 'B: swordfish'])('refuses %j', (line) => {
  expect(() => read(`A=1\n${line}\n`)).toThrow(/env:2: expected NAME=VALUE, [^s]*$/);
});

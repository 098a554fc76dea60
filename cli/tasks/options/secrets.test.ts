import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { exposedIn, secretsOf } from './secrets.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-secrets-'));
writeFileSync(join(directory, 'text'), 'two\nlines\n');
writeFileSync(join(directory, 'binary'), Buffer.from([0xff, 1]));
afterAll(() => rmSync(directory, { recursive: true }));
const read = (...words: string[]) =>
  secretsOf(words, { A: 'a=1', EMPTY: '' }, (file) => join(directory, file));

it('takes variables and files', () => {
  expect(read('A', 'EMPTY', 'B=@text')).toEqual({ A: 'a=1', EMPTY: '', B: 'two\nlines' });
});

it.each([
  ['MISSING', /no such variable/],
  ['A=hunter2', /everybody on this machine sees arguments/],
  ['hunter2!', /the name of a variable/],
  ['A=@none', /ENOENT/],
  ['A=@binary', /base64/],
])('refuses --secret %s', (word, message) => {
  expect(() => read(word)).toThrow(message);
  expect(() => read(word)).not.toThrow(/hunter2/);
});

it('finds a value that the shell has put into the command', () => {
  const secrets = { SHORT: 'curl', TOKEN: 'with "quotes"' };
  expect(exposedIn({ command: 'curl $TOKEN' }, secrets)).toBeUndefined();
  expect(exposedIn({ command: 'curl with "quotes"' }, secrets)).toBe('TOKEN');
});

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { findExposedSecret, readSecrets, toSecretFields } from './secrets.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-secrets-'));
writeFileSync(join(directory, 'text'), 'two\nlines\n');
writeFileSync(join(directory, 'binary'), Buffer.from([0xff, 1]));
afterAll(() => rmSync(directory, { recursive: true }));
const read = (...words: string[]) =>
  readSecrets(words, { A: 'a=1', EMPTY: '' }, (file) => join(directory, file));

it('reads secrets from variables and files', () => {
  expect(read('A', 'EMPTY', 'B=@text')).toEqual({ A: 'a=1', EMPTY: '', B: 'two\nlines\n' });
});

it.each([
  ['MISSING', /no such variable/],
  ['A=hunter2', /can see command-line arguments/],
  ['hunter2!', /the name of a variable/],
  ['A=@none', /ENOENT/],
  ['A=@binary', /base64/],
])('refuses --secret %s', (word, message) => {
  expect(() => read(word)).toThrow(message);
  expect(() => read(word)).not.toThrow(/hunter2/);
});

it('detects a secret that the shell has expanded into the command', () => {
  const secrets = { SHORT: 'curl', TOKEN: 'with "quotes"' };
  expect(findExposedSecret({ command: 'curl $TOKEN' }, secrets)).toBeUndefined();
  expect(findExposedSecret({ command: 'curl with "quotes"' }, secrets)).toBe('TOKEN');
});

it('a secret of the cluster is sent by name', () => {
  const sources = readSecrets(['A', 'B=secret:shop/b'], { A: 'a' }, String);
  expect(toSecretFields(sources, [{ name: 'key', file: 'key.pem' }])).toEqual({
    secrets: { A: 'a' },
    namedSecrets: [
      { name: 'key', file: 'key.pem' },
      { name: 'shop/b', env: 'B' },
    ],
  });
});

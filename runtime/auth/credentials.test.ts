import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { readCredentials } from './credentials.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-credentials-'));
afterAll(() => rmSync(directory, { recursive: true }));

function read(text: string) {
  writeFileSync(join(directory, 'file'), text);
  return readCredentials(`file://${directory}/file`);
}

const credentials = [
  { principal: 'anna', secret: 'a:b' },
  { principal: 'ben', secret: 'grüße' },
];

test.each([JSON.stringify({ credentials }), '# people\nanna a:b\r\n\n ben\tgrüße\n'])(
  'reads %j',
  (text) => {
    expect(read(text)).toEqual(credentials);
  },
);

test.each([
  '',
  'hush hush hush',
  'a:b hush',
  '{"credentials": hush',
  '{"credentials": []}',
  '{"credentials": [{"principal": "a"}]}',
])('rejects %j without quoting its content', (text) => {
  expect(() => read(text)).toThrow(/^--credentials: \S+ must contain (?!.*hush)/);
});

test('a missing file is an error', () => {
  expect(() => readCredentials(join(directory, 'none'))).toThrow('cannot be read (ENOENT)');
});

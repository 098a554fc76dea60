import { expect, test } from 'vitest';
import { readJsonArgument } from './json-argument.ts';

const readStdin = (bytes: Uint8Array) =>
  readJsonArgument({ openStdin: () => [bytes] }, '-', 'input');

test('a byte order mark and CRLF make no difference', async () => {
  expect(await readStdin(Buffer.from('\uFEFF{\r\n "a": "é"\r\n}\r\n'))).toEqual({ a: 'é' });
});

test.each([
  ['Latin-1', Buffer.from('"é"', 'latin1'), 'UTF-8'],
  ['UTF-16', Buffer.from('\uFEFF"a"', 'utf16le'), 'UTF-8'],
  ['text without quotes', Buffer.from('hello'), `'"text"'`],
  ['an id of 64 bits', Buffer.from('{"id": 9007199254740993}'), '9007199254740993 is too large'],
  ['an infinite number', Buffer.from('1e999'), 'too large'],
])('%s is refused', async (_, bytes, message) => {
  await expect(readStdin(bytes)).rejects.toMatchObject({
    code: 'BAD_ARGUMENT',
    message: expect.stringContaining(message),
  });
});

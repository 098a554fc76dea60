import { expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { fuzzTarget } from './fuzzer.ts';

function refuse(): never {
  throw new MesozooError('BAD_REQUEST', 'refused');
}

test.each([
  ['an untyped error', (bytes: Buffer) => bytes.readUInt32BE(), /RangeError/],
  ['an unlisted error', () => Promise.reject(new MesozooError('INTERNAL', 'other')), /other/],
  ['a huge allocation', () => Buffer.allocUnsafe(2 ** 29), /took \d+ bytes/],
  ['an invalid sample', refuse, /refused/],
])('the fuzzer reports %s', async (_, parse, message) => {
  const target = { samples: ['four'], parse, errors: ['BAD_REQUEST'] } as const;
  await expect(fuzzTarget(target)).rejects.toThrow(message);
});

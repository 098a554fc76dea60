import { expect, test } from 'vitest';
import { Seal } from './seal.ts';

const random = { next: () => 0.5, bytes: (count: number) => new Uint8Array(count).fill(7) };
const brought = {
  variables: { TOKEN: 'hunter2', 'a.b': 'ü' },
  files: [{ path: 'run.sh', dataBase64: 'aGk=', executable: true }],
};

test('whoever has the secret reads it, and nobody else', () => {
  const sealed = new Seal('system:one').close(brought, random);
  expect(Buffer.from(sealed, 'base64').toString('latin1')).not.toMatch(/TOKEN|hunter2/);
  expect(new Seal('system:one').open(sealed)).toEqual(brought);
  expect(new Seal('system:two').open(sealed)).toBeUndefined();
});

test('what was changed, or is something else, is not opened', () => {
  const seal = new Seal('system:one');
  const bytes = Buffer.from(seal.close(brought, random), 'base64');
  bytes[20]! ^= 1;
  expect(seal.open(bytes.toString('base64'))).toBeUndefined();
  expect(seal.open('')).toBeUndefined();
  expect(seal.open('aGVsbG8=')).toBeUndefined();
});

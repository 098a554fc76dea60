import { expect, test } from 'vitest';
import { Seal } from './seal.ts';

const random = { next: () => 0.5, bytes: (count: number) => new Uint8Array(count).fill(7) };
const payload = {
  variables: { TOKEN: 'hunter2', 'a.b': 'ü' },
  files: [{ path: 'run.sh', dataBase64: 'aGk=', executable: true }],
};

test('a payload can be unsealed only with the secret', () => {
  const sealed = new Seal('system:one').seal(payload, random);
  expect(Buffer.from(sealed, 'base64').toString('latin1')).not.toMatch(/TOKEN|hunter2/);
  expect(new Seal('system:one').unseal(sealed)).toEqual(payload);
  expect(new Seal('system:two').unseal(sealed)).toBeUndefined();
});

test('equal payloads in a row are sealed differently, and a changed one is not taken for the last', () => {
  const seal = new Seal('system:one');
  const other = { ...payload, variables: { TOKEN: 'other' } };
  const sealed = [payload, payload, other, payload].map((one, index) =>
    seal.seal(one, { ...random, bytes: (count) => new Uint8Array(count).fill(index) }),
  );
  expect(new Set(sealed).size).toBe(4);
  expect(sealed.map((one) => seal.unseal(one))).toEqual([payload, payload, other, payload]);
});

test('modified or foreign data cannot be unsealed', () => {
  const seal = new Seal('system:one');
  const bytes = Buffer.from(seal.seal(payload, random), 'base64');
  bytes[20]! ^= 1;
  expect(seal.unseal(bytes.toString('base64'))).toBeUndefined();
  expect(seal.unseal('')).toBeUndefined();
  expect(seal.unseal('aGVsbG8=')).toBeUndefined();
});

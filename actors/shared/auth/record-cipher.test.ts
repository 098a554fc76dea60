import { expect, test } from 'vitest';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import { createCipher } from '../../testing/cipher.ts';
import { measureEncrypted } from './record-cipher.ts';

const environment = { variables: [{ name: 'A', value: 'CANARY' }] };
const records: Record<string, object> = {
  env: { request: { env: { A: 'CANARY é', MESOZOO_INDEX: '1' } } },
  'a login of mesozoo': { env: { MESOZOO_NATS: 'nats://ada:CANARY@head' } },
  "a job's tasks": { others: [{ request: { env: {} } }, { request: { env: { A: 'CANARY' } } }] },
  'a TaskInfo': { command: { environment }, health_check: { command: { environment } } },
  'an option of docker': { container: { parameters: [{ key: 'env', value: 'A=CANARY' }] } },
  'a deployment': { deployments: [{ changes: [{ field: 'env.A', to: '"CANARY"' }] }] },
  'a password in a URI': { uris: ['/a', 'https://ada:CANARY@example.org/a'] },
  'a token in a URI': { uris: [{ value: 'https://CANARY@example.org/a', cache: true }] },
};

test.each(Object.entries(records))('%s is stored encrypted, and read back', (_, record) => {
  const before = structuredClone(record);
  const stored = JSON.stringify(createCipher().encrypt(record));
  expect(record).toEqual(before);
  expect(stored).not.toContain('CANARY');
  expect(Buffer.byteLength(stored)).toBe(measureEncrypted(record));
  expect(createCipher().decrypt(JSON.parse(stored))).toEqual(record);
  expect(() => createCipher('system:other').decrypt(JSON.parse(stored))).toThrow('another cluster');
});

test('a record without private fields is stored as it is', () => {
  const record = { env: { MESOZOO_INDEX: '1' }, labels: { env: 'test' }, uris: ['https://a/b@c'] };
  expect(createCipher().encrypt(record)).toBe(record);
});

test('the task of a service is recognized without the key', () => {
  const request = { env: { A: 'CANARY', MESOZOO_SERVICE: 'web' }, labels: { service: 'web' } };
  expect(findServiceName(createCipher().encrypt(request) as never)).toBe('web');
});

import { expect, test } from 'vitest';
import { digestIdentity } from '../coord/api/access/identities.ts';
import { digestId, systemAcl } from './system-acl.ts';

test('anyone may read, and the digest identity may do everything', () => {
  expect(systemAcl('system:a:b')).toEqual([
    { permissions: 1, scheme: 'world', id: 'anyone' },
    { permissions: 31, ...digestIdentity('system:a:b') },
  ]);
});

test('the hash matches ZooKeeper’s', () => {
  expect(digestId('super:admin')).toBe('super:xQJmxLMiHGwaqBvst5y6rkB6HQs=');
});

test.each(['', 'system', ':secret'])('%j is not a valid digest credential', (digest) => {
  expect(() => systemAcl(digest)).toThrow(expect.objectContaining({ code: 'AUTH_FAILED' }));
});

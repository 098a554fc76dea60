import { expect, test } from 'vitest';
import { createUser } from '#actors/client/testing/followed-users.ts';
import { deriveLogins } from '#actors/shared/auth/user-logins.ts';
import { getLoginOwner, type Login } from '#protocol/auth/logins.ts';
import { createVouchingRule, listVouchedLogins, type VouchingFacts } from './vouching.ts';

const DIGEST = 'system:secret';
const facts: VouchingFacts = {
  nonces: new Map([['gpu-1-abcdef', 'first']]),
  clusterAccounts: ['cluster'],
  accounts: [
    { name: 'toor', uid: 0, isHuman: false },
    { name: 'postgres', uid: 105, isHuman: false },
    { name: 'cluster', uid: 1000, isHuman: true },
    { name: 'alias', uid: 1000, isHuman: true },
  ],
  users: new Map([
    ['ada', createUser('ada')],
    ['boss', createUser('boss')],
    ['builder', createUser('builder', { groups: ['images'] })],
    ['gone', createUser('gone', { isRemoved: true })],
  ]),
  grants: [
    { to: 'boss', right: 'operate' },
    { to: '@images', right: 'docker' },
    { to: 'ada', right: 'manage' },
  ],
};
const listLogins = (changes: Partial<VouchingFacts> = {}) =>
  listVouchedLogins(DIGEST, { ...facts, ...changes }) as Login[];

test.each([
  ...['root', '0', 'toor', 'postgres', '0105'].map((account) => [account, 'system account']),
  ...['cluster', 'alias', '1000'].map((account) => [account, "cluster's own account"]),
  ['BOSS', 'the account of boss, who is an operator'],
  ['builder', 'the permission "docker"'],
])('no host may vouch for a user with the account %s', (account, reason) => {
  expect(createVouchingRule(facts)('new', { account, groups: [] })).toContain(reason);
});

test('only ordinary users have a login, and only for trusted hosts', () => {
  expect(listLogins().map(getLoginOwner)).toEqual(['ada']);
  expect(listLogins({ grants: [{ to: '@everybody', right: 'docker' }] })).toEqual([]);
  expect(listLogins({ nonces: new Map() })).toEqual([]);
});

test("the password is not the user's, and differs by host, grant, renewal and rotation", () => {
  const passwords = [
    deriveLogins(DIGEST, facts.users, 'ada'),
    listLogins(),
    listLogins({ nonces: new Map([['gpu-1-abcdef', 'second']]) }),
    listLogins({ nonces: new Map([['gpu-2-abcdef', 'first']]) }),
    listLogins({ users: new Map([['ada', createUser('ada', { nonce: 'renewed' })]]) }),
    listVouchedLogins('system:rotated', facts),
  ].map(([login]) => login!.password);
  expect(new Set(passwords).size).toBe(passwords.length);
});

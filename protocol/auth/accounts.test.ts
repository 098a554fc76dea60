import { expect, test } from 'vitest';
import {
  canRunAs,
  decodeAccount,
  encodeAccount,
  isRoot,
  parseRequestedAccount,
  parseUid,
} from './accounts.ts';
import { mayRunImage } from './image-permission.ts';

const LIKE_ZERO = ['0', '00', '0e0', '0x0', '+0', '-0', ' 0', '0.0', ' ', 'ROOT'];

test.each(LIKE_ZERO)('the name "%s" is not root, and runs no images', (name) => {
  expect(isRoot(name)).toBe(false);
  expect(mayRunImage({ mayUseDocker: false, account: name }, { name: 'root', uid: 0 })).toBe(false);
});

test('the name root and the uid 0 are root', () => {
  expect([isRoot('root'), isRoot(parseUid('0')!), isRoot(parseUid('1')!)]).toEqual([
    true,
    true,
    false,
  ]);
});

test.each(['', '007', '+7', ' 7', '7\n', '0x7', '7e0', '-1', '4294967295', '4294967296'])(
  '%j is no uid',
  (text) => expect(parseUid(text)).toBeUndefined(),
);

test.each([
  [undefined, '1000', '1000', '1000'],
  ['1000', '1000', '1000', '1000'],
  // The user had that account when the task was submitted.
  ['1000', 'ci', 'builder', '1000'],
  ['1000', '0', '0', '1000'],
  ['1000', 'admin', 'root', 1000],
  ['1000', 'local', undefined, 1000],
  ['1000', 'local', '1000', '1000'],
  ['ada', 'local', undefined, 'ada'],
  [undefined, 'local', undefined, undefined],
])('a request for %j of the user %s with the account %j means %j', (text, owner, account, id) => {
  const parsed = parseRequestedAccount(text, owner, account);
  expect(parsed).toBe(id);
  const sent = encodeAccount(parsed);
  expect(sent.account).toBe(id?.toString());
  expect(decodeAccount(sent.account, sent.isUid)).toBe(id);
});

test('an agent without root runs its name and its uid, but no name that equals its uid', () => {
  const agent = { name: 'ada', uid: 1000 };
  const required = ['ada', parseUid('1000')!, '1000'];
  expect(required.map((account) => canRunAs(agent, account))).toEqual([true, true, false]);
  expect(mayRunImage({ mayUseDocker: false, account: '1000' }, agent)).toBe(false);
});

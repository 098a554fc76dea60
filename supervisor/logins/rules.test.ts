import { expect, test } from 'vitest';
import { createUser } from '#actors/client/testing/followed-users.ts';
import { resolveOwner } from './rules.ts';

const users = new Map([
  ['ada', createUser('ada')],
  ['gone', createUser('gone', { isRemoved: true })],
  ['bob', createUser('robert')],
  ['ci', createUser('builder')],
  ['dee', createUser('LAB\\dee')],
  ['staff', createUser('1001')],
  ['one', createUser('shared')],
  ['two', createUser('shared')],
]);
const createAccount = (name: string, uid = 1001) => ({
  name,
  uid,
  isHuman: name !== 'www',
});

function outcome(name: string, requestedOwner: string | undefined, isAnonymousOn: boolean) {
  try {
    const request = { account: createAccount(name), isStarter: name === 'starter', requestedOwner };
    return resolveOwner(request, users, isAnonymousOn) ?? 'no login';
  } catch (error) {
    return `refused: ${(error as Error).message}`;
  }
}

test.each<[string, string | undefined, boolean, string | RegExp]>([
  ['starter', undefined, false, /^local$/],
  ['starter', 'ada', false, /^ada$/],
  ['starter', 'gone', false, /^refused: .* was removed/],
  ['starter', 'typo', false, /^refused: .* which is not a user/],
  ['ada', undefined, true, /^ada$/],
  ['ada', 'local', false, /^ada$/],
  ['ada', 'ci', false, /^refused: the user ci has the account builder/],
  // Every account here has the uid 1001.
  ['ada', 'staff', false, /^refused: the user staff has the account 1001/],
  ['1001', 'staff', false, /^staff$/],
  ['new', undefined, true, /^new$/],
  ['new', 'local', true, /^no login$/],
  ['new', 'other', false, /^refused: .* which is not a user/],
  ['www', undefined, true, /^no login$/],
  ['www', undefined, false, /^www$/],
  ['gone', undefined, true, /^refused: .* was removed/],
  ['bob', undefined, false, /^refused: the user bob has the account robert/],
  ['builder', 'ci', false, /^ci$/],
  ['shared', 'two', false, /^refused: several users/],
  ['local', undefined, false, /^refused: .* is not a valid user name/],
  ['LAB\\dee', undefined, false, /^dee$/],
  ['a b', undefined, false, /^refused: .* is not a valid user name/],
])(
  'the account %s, requesting owner %s while anonymous access is %s',
  (name, requestedOwner, isOn, expected) => {
    expect(outcome(name, requestedOwner, isOn)).toMatch(expected);
  },
);

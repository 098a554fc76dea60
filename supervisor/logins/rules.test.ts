import { expect, test } from 'vitest';
import { userOf } from '../../actors/client/testing/followed-users.ts';
import { ownerOfAccount, whoElseRunsTasks } from './rules.ts';

const users = new Map([
  ['ada', userOf('ada')],
  ['gone', userOf('gone', { isRemoved: true })],
  ['bob', userOf('robert')],
  ['ci', userOf('builder')],
  ['one', userOf('shared')],
  ['two', userOf('shared')],
]);
const accountOf = (name: string, uid = 1001) => ({ name, uid, home: '', isHuman: name !== 'www' });

function outcome(name: string, wanted: string | undefined, isAnonymousOn: boolean) {
  try {
    const asking = { account: accountOf(name), isStarter: name === 'starter', wanted };
    return ownerOfAccount(asking, users, isAnonymousOn) ?? 'no login';
  } catch (error) {
    return `refused: ${(error as Error).message}`;
  }
}

test.each<[string, string | undefined, boolean, string | RegExp]>([
  ['starter', undefined, false, /^local$/],
  ['starter', 'ada', false, /^ada$/],
  ['starter', 'gone', false, /^refused: .* was removed/],
  ['starter', 'typo', false, /^refused: .* who is no user/],
  ['ada', undefined, true, /^ada$/],
  ['ada', 'local', false, /^ada$/],
  ['ada', 'ci', false, /^refused: the user ci has the account builder/],
  ['new', undefined, true, /^new$/],
  ['new', 'local', true, /^no login$/],
  ['new', 'other', false, /^refused: .* who is no user/],
  ['www', undefined, true, /^no login$/],
  ['www', undefined, false, /^www$/],
  ['gone', undefined, true, /^refused: .* was removed/],
  ['bob', undefined, false, /^refused: the user bob has the account robert/],
  ['builder', 'ci', false, /^ci$/],
  ['shared', 'two', false, /^refused: several users/],
  ['local', undefined, false, /^refused: no user can be called/],
  ['a b', undefined, false, /^refused: no user can be called/],
])('the account %s, asking as %s while anonymous is %s', (name, wanted, isOn, expected) => {
  expect(outcome(name, wanted, isOn)).toMatch(expected);
});

test('a user ends anonymous connections when his tasks would run here as somebody else', () => {
  expect(whoElseRunsTasks(users, [accountOf('other')], 1000)).toBeUndefined();
  expect(whoElseRunsTasks(users, [accountOf('builder', 1000)], 1000)).toBeUndefined();
  expect(whoElseRunsTasks(users, [accountOf('builder')], 1000)).toMatch('the user ci');
  expect(whoElseRunsTasks(users, [accountOf('gone')], 1000)).toMatch('the user gone');
});

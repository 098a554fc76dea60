import { expect, test } from 'vitest';
import { followedUsers } from '#actors/client/testing/followed-users.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { derivePassword } from '#actors/shared/auth/user-password.ts';
import { MasterAuthenticator } from './logins.ts';

const DIGEST = 'system:secret';
const users = { ada: { nonce: 'new' }, gone: { nonce: '', isRemoved: true } };

function setUp() {
  const timers = new Set<() => void>();
  const clock: Clock = {
    monotonicMs: () => 0,
    wallMs: () => 0,
    uptimeMs: () => 0,
    after(_, run) {
      timers.add(run);
      return { cancel: () => void timers.delete(run) };
    },
  };
  const tree = followedUsers();
  const logins = new MasterAuthenticator(clock, DIGEST);
  logins.follow(tree.client);
  const results: (string | undefined)[] = [];
  const authenticate = (name: string, nonce: string | undefined) =>
    logins.authenticate(
      name,
      nonce === undefined ? nonce : derivePassword(DIGEST, name, nonce),
      (owner) => results.push(owner),
    );
  return { timers, tree, told: results, ask: authenticate };
}

test.each([
  ['ada', 'new', 'ada'],
  ['ada', 'former', undefined],
  ['gone', '', undefined],
  ['stranger', '', undefined],
  ['local', '', 'local'],
  ['local', 'guessed', undefined],
  // Principals from the credentials file.
  ['ada', undefined, 'ada'],
  ['gone', undefined, undefined],
  ['expired', undefined, undefined],
  ['marathon', undefined, 'local'],
])('%s with the password of the nonce %j is %s', (name, nonce, owner) => {
  const { tree, told: results, ask: authenticate } = setUp();
  tree.set(users, ['expired']);
  authenticate(name, nonce);
  expect(results).toEqual([owner]);
});

test('logins other than local wait for the first read of the users, and a timeout does not make them local', () => {
  const { timers, tree, told: results, ask: authenticate } = setUp();
  authenticate('ada', undefined);
  authenticate('local', '');
  for (const run of [...timers]) run();
  authenticate('ada', 'new');
  expect(results).toEqual(['local', 'ada']);
  tree.set(users);
  expect(results).toEqual(['local', 'ada', 'ada']);
  expect(timers.size).toBe(0);
});

import { expect, test } from 'vitest';
import { Seal } from '#actors/shared/auth/seal.ts';
import { deriveLogins, userLogins } from '#actors/shared/auth/user-logins.ts';
import { getClaimedOwner, type Login } from '#protocol/auth/logins.ts';
import type { UserRecord } from '#protocol/auth/user-api.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { parseSecrets, type Secrets } from './data-directory.ts';
import { getKeyring, installSecret, retireSecret, switchSecret } from './keyring.ts';

const first = { coord: 'c', master: 'm', agent: 'a', client: 'l', system: 'one' };
const installed = installSecret(first, 'id', 'two');
const switched = switchSecret(installed);
const retired = retireSecret(switched);
const toSeal = (secrets: Secrets) => new Seal(() => getKeyring(secrets));
const payload = { variables: { A: 'b' }, files: [] };
const grant = { to: 'artifacts', submission: 's', agentId: 'a', untilMs: 1 } as const;

test.each([
  [first, installed],
  [installed, switched],
  [switched, retired],
])('hosts that are one phase apart understand each other (%#)', (...pair) => {
  for (const [from, to] of [pair.map(toSeal), pair.map(toSeal).reverse()]) {
    expect(to!.unseal(from!.seal(payload, systemRandom))).toEqual(payload);
    expect(to!.verify(from!.sign(grant))).toEqual(grant);
  }
});

test('a retired secret signs nothing and reads nothing new, but its data and names stay', () => {
  const [old, current] = [toSeal(first), toSeal(parseSecrets(JSON.stringify(retired), ''))];
  expect(current.verify(old.sign(grant))).toBeUndefined();
  expect(old.unseal(current.seal(payload, systemRandom))).toBeUndefined();
  expect(current.unseal(old.seal(payload, systemRandom))).toEqual(payload);
  expect(current.deriveName('x')).toBe(old.deriveName('x'));
});

test('a secret that is replaced before its use is no longer accepted', () => {
  expect(getKeyring(installSecret(installed, 'other', 'three')).accepted).toEqual(['one', 'three']);
});

test('the login of a prepared rotation is valid until the following one switches', () => {
  const users = new Map([['ada', { nonce: 'n' } as UserRecord]]);
  const getLogins = (secrets: Secrets) => deriveLogins(() => getKeyring(secrets), users, 'ada');
  const accepts = (secrets: Secrets, login?: Login) =>
    userLogins('mz', () => getKeyring(secrets), users).some(
      ({ user, password }) => user === login?.user && password === login.password,
    );
  const prepared = installSecret(first, 'id', 'two', true);
  const [old, next] = getLogins(prepared);
  const preparedAgain = installSecret(retired, 'other', 'three', true);
  const stages = [
    first,
    prepared,
    switchSecret(prepared),
    preparedAgain,
    switchSecret(preparedAgain),
  ];
  expect(stages.map((each) => accepts(each, old))).toEqual([true, true, false, false, false]);
  expect(stages.map((each) => accepts(each, next))).toEqual([false, true, true, true, false]);
  expect(getClaimedOwner(next!)).toBe('ada');
  // A restore abandons the rotation.
  expect(getLogins(retireSecret(prepared))).toEqual([old]);
  expect(getLogins(installed)).toEqual([old]);
  expect(accepts(installSecret(prepared, 'exposed', 'three'), next)).toBe(false);
});

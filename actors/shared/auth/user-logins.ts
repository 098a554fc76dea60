/** Derives the logins of users, for the NATS servers and the HTTP APIs. */

import { readKeyring, type SecretSource } from '#protocol/auth/keyring.ts';
import { type Login, toLoginName } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { UserRecord } from '#protocol/auth/user-api.ts';
import type { NatsLogin } from '#protocol/nats/nats-config.ts';
import { rolePermissions, userPermissions } from '#protocol/nats/permissions.ts';
import { derivePassword, passwordSha256 } from './user-password.ts';

type Users = ReadonlyMap<string, UserRecord>;

/**
 * Returns a user's current login and, while a rotation is prepared, the one that outlasts it.
 * Returns none for an unknown or removed user. `digest` is `system:<secret>`.
 */
export function deriveLogins(digest: SecretSource, users: Users, owner: string): Login[] {
  const record = owner === LOCAL_USER ? { nonce: '', isRemoved: false } : users.get(owner);
  if (record === undefined || record.isRemoved) return [];
  const { current, passwords } = readKeyring(digest);
  return passwords.map((generation) => {
    const password = derivePassword(generation, owner, record.nonce);
    const user = generation === current ? toLoginName(owner) : toTaggedName(owner, password);
    return { user, password };
  });
}

/** `proof` is the password's `passwordSha256`, so the time of the comparison reveals nothing. */
export function hasPassword(logins: readonly Login[], proof: string): boolean {
  return logins.some(({ password }) => passwordSha256(password) === proof);
}

/** Returns the logins of `local` and all users, sorted by user. */
export function userLogins(
  cluster: string,
  digest: SecretSource,
  users: Users,
  replyPrefixes: readonly string[] = [],
): NatsLogin[] {
  const { current, known } = readKeyring(digest);
  return [...new Set([LOCAL_USER, ...users.keys()])].sort().flatMap((owner) => {
    const logins = deriveLogins(digest, users, owner);
    const password = logins[0]?.password;
    if (password === undefined) return [];
    // The current password may have been handed out under this name, before the last rotation.
    if (current !== known[0]) logins.push({ user: toTaggedName(owner, password), password });
    const permissions =
      owner === LOCAL_USER
        ? rolePermissions('client', cluster, replyPrefixes)
        : userPermissions(cluster, owner, users.get(owner)!.isOperator);
    return logins.map((login) => ({ ...login, permissions }));
  });
}

/** nats-server has one password for each name, so a second needs a name such as `3f9a01c7~ada`. */
function toTaggedName(owner: string, password: string): string {
  return `${passwordSha256(password).slice(0, 8)}~${owner}`;
}

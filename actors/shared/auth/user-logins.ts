/** Derives the logins of users, for the NATS servers and the HTTP APIs. */

import { type Login, toLoginName } from '../../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { UserRecord } from '../../../protocol/auth/user-api.ts';
import type { NatsLogin } from '../../../protocol/nats/nats-config.ts';
import { rolePermissions, userPermissions } from '../../../protocol/nats/permissions.ts';
import { derivePassword } from './user-password.ts';

/** `digest` is `system:<secret>`. Returns undefined for an unknown or removed user. */
export function deriveLogin(
  digest: string,
  users: ReadonlyMap<string, UserRecord>,
  owner: string,
): Login | undefined {
  const record = owner === LOCAL_USER ? { nonce: '', isRemoved: false } : users.get(owner);
  if (record === undefined || record.isRemoved) return undefined;
  return { user: toLoginName(owner), password: derivePassword(digest, owner, record.nonce) };
}

/** Returns the logins of `local` and all users, sorted by name. */
export function userLogins(
  cluster: string,
  digest: string,
  users: ReadonlyMap<string, UserRecord>,
): NatsLogin[] {
  return [...new Set([LOCAL_USER, ...users.keys()])].sort().flatMap((owner) => {
    const login = deriveLogin(digest, users, owner);
    if (login === undefined) return [];
    const permissions =
      owner === LOCAL_USER
        ? rolePermissions('client', cluster)
        : userPermissions(cluster, owner, users.get(owner)!.isOperator);
    return [{ ...login, permissions }];
  });
}

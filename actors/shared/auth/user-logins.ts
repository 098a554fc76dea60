/** The logins of people, for NATS' servers and for the HTTP doors. */
import { type Login, loginNameOf } from '../../../protocol/auth/logins.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { NatsLogin } from '../../../protocol/nats/nats-config.ts';
import { rolePermissions, userPermissions } from '../../../protocol/nats/permissions.ts';
import type { Users } from '../../client/watches/known-users.ts';
import { passwordOf } from './user-password.ts';

/** `digest`: `system:<secret>`. Undefined for one who is no user, or none any more. */
export function loginOf(digest: string, users: Users, owner: string): Login | undefined {
  const record = owner === LOCAL_USER ? { nonce: '', isRemoved: false } : users.get(owner);
  if (record === undefined || record.isRemoved) return undefined;
  return { user: loginNameOf(owner), password: passwordOf(digest, owner, record.nonce) };
}

/** Of `local` and of every user, in the order of their names. */
export function userLogins(cluster: string, digest: string, users: Users): NatsLogin[] {
  return [...new Set([LOCAL_USER, ...users.keys()])].sort().flatMap((owner) => {
    const login = loginOf(digest, users, owner);
    if (login === undefined) return [];
    const permissions =
      owner === LOCAL_USER
        ? rolePermissions('client', cluster)
        : userPermissions(cluster, owner, users.get(owner)!.isOperator);
    return [{ ...login, permissions }];
  });
}

/** Client identities for ACL checks, and ZooKeeper's digest authentication scheme. */

import { digestId } from '#actors/client/system-acl.ts';
import { isRetired, readKeyring, type SecretSource } from '#protocol/auth/keyring.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type AclEntry, type Identity, permissions } from '#protocol/znodes/operations.ts';

export type Auth = readonly { readonly scheme: 'digest'; readonly auth: string }[];

export const ANONYMOUS: readonly Identity[] = Object.freeze([]);

/** Bypasses all ACLs. */
export const superIdentity: Identity = { scheme: 'super', id: '' };

/**
 * These bypass all ACLs too. The state machine knows only the scheme, as it does in release 1.3; the
 * coord that attaches them tells them apart by reference (client-access.ts).
 */
export const systemIdentity: Identity = { scheme: 'super', id: 'system' };
export const operatorIdentity: Identity = { scheme: 'super', id: 'operator' };

/**
 * Clients send the same credentials repeatedly, and hashing them each time would dominate the cost
 * of a small read.
 */
const CACHE_SIZE_MAX = 256;
const digestCache = new Map<string, Identity>();

/** Throws AUTH_FAILED if a credential lacks the form `user:password`, or is retired. */
export function toIdentities(
  auth: Auth | undefined,
  systemDigest: SecretSource,
): readonly Identity[] {
  if (auth === undefined || auth.length === 0) return ANONYMOUS;
  return auth.map(({ auth: secret }) => {
    if (isRetired(systemDigest, secret))
      throw new MesozooError(
        'AUTH_FAILED',
        'this system secret was rotated: use the one in secrets.json',
      );
    return findSystemIdentity(secret, systemDigest) ?? digestIdentity(secret);
  });
}

/** Every accepted generation proves the identity of the first, so a rotation changes no ACL. */
export function findSystemIdentity(
  secret: string,
  systemDigest: SecretSource,
): Identity | undefined {
  const { accepted, known } = readKeyring(systemDigest);
  return accepted.includes(secret) ? digestIdentity(known[0]!) : undefined;
}

export function digestIdentity(secret: string): Identity {
  const cached = digestCache.get(secret);
  if (cached !== undefined) return cached;
  const identity = { scheme: 'digest', id: digestId(secret) };
  if (digestCache.size >= CACHE_SIZE_MAX) digestCache.clear();
  digestCache.set(secret, identity);
  return identity;
}

export const OPEN_ACL: readonly AclEntry[] = Object.freeze([
  { permissions: permissions.all, scheme: 'world', id: 'anyone' },
]);

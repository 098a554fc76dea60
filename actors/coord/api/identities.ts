/** Client identities for ACL checks, and ZooKeeper's digest authentication scheme. */
import { type AclEntry, type Identity, permissions } from '../../../protocol/znodes/operations.ts';
import { digestId } from '../../client/system-acl.ts';

export type Auth = readonly { readonly scheme: 'digest'; readonly auth: string }[];

export const ANONYMOUS: readonly Identity[] = Object.freeze([]);

/** Bypasses all ACLs. */
export const superIdentity: Identity = { scheme: 'super', id: '' };

/**
 * Clients send the same credentials repeatedly, and hashing them each time would dominate the cost
 * of a small read.
 */
const CACHE_SIZE_MAX = 256;
const digestCache = new Map<string, Identity>();

/** Throws AUTH_FAILED unless each credential has the form `user:password`. */
export function toIdentities(auth: Auth | undefined): readonly Identity[] {
  if (auth === undefined || auth.length === 0) return ANONYMOUS;
  return auth.map(({ auth: secret }) => digestIdentity(secret));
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

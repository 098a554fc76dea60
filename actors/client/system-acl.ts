/** Digest credentials, and the ACL of the system's own znodes. */
import { createHash } from 'node:crypto';
import { readKeyring, type SecretSource } from '#protocol/auth/keyring.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type AclEntry, permissions } from '#protocol/znodes/operations.ts';

/**
 * Everyone may read; only the system may write. `digest` is `user:password`; throws AUTH_FAILED
 * otherwise.
 */
export function systemAcl(digest: SecretSource): AclEntry[] {
  return [
    { permissions: permissions.read, scheme: 'world', id: 'anyone' },
    { permissions: permissions.all, scheme: 'digest', id: digestId(readKeyring(digest).known[0]!) },
  ];
}

/**
 * Returns `user:base64(SHA1("user:password"))`, as ZooKeeper stores it. Throws AUTH_FAILED unless
 * `secret` is `user:password`.
 */
export function digestId(secret: string): string {
  const colon = secret.indexOf(':');
  if (colon < 1)
    throw new MesozooError('AUTH_FAILED', 'digest credentials must have the form "user:password"');
  return `${secret.slice(0, colon)}:${createHash('sha1').update(secret).digest('base64')}`;
}

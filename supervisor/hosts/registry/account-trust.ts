/**
 * Which hosts may vouch for their accounts (docs/design/access.md#hosts-that-vouch-for-accounts).
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { AccountTrust } from '../../logins/vouching.ts';
import { type HostRegistry, requireHostNamed, updateHost } from '../model/registry.ts';

/** Without `nonce`, withdraws the trust. Throws NO_HOST or BAD_REQUEST. */
export function setAccountTrust(registry: HostRegistry, name: string, nonce: string | undefined) {
  const { id, isTrusted, accountsNonce } = requireHostNamed(registry, name);
  if (!isTrusted)
    return updateHost(registry, id, { accountsNonce: nonce && (accountsNonce ?? nonce) });
  if (nonce !== undefined) return registry;
  throw new MesozooError(
    'BAD_REQUEST',
    `${name} has the cluster's secrets, so it always logs its accounts in: to end that, run "mesozoo leave ${name}"`,
  );
}

/** A host that waits for its tasks before it leaves stays trusted, because they may need it. */
export function readAccountTrust({ hosts }: HostRegistry, localAccount: string): AccountTrust {
  const trusted = hosts.filter(({ accountsNonce, leaving }) => accountsNonce && !leaving?.now);
  return {
    nonces: new Map(trusted.map(({ id, accountsNonce }) => [id, accountsNonce!])),
    clusterAccounts: [localAccount, ...hosts.flatMap(({ account }) => account ?? [])],
  };
}

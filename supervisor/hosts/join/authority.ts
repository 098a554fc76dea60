/** The CAs of a host that has the cluster's secrets. This module is slow to load. */
import { CertificateAuthority } from '#runtime/net/tls/authority.ts';
import type { Secrets } from '../../config/data-directory.ts';
import { getKeyring } from '../../config/keyring.ts';
import type { TrustBundles } from '../model/enrollment.ts';

/** Every status poll needs the CAs' id, and deriving keys is slow. */
const authorities = new WeakMap<Secrets, CertificateAuthority>();

export function loadAuthority(secrets: Secrets): CertificateAuthority {
  const { current, accepted } = getKeyring(secrets);
  const others = accepted.filter((secret) => secret !== current);
  return authorities.getOrInsertComputed(secrets, () => new CertificateAuthority(current, others));
}

export async function buildTrustBundles(authority: CertificateAuthority): Promise<TrustBundles> {
  const https = await authority.certificate('https');
  return {
    hosts: await authority.certificate(),
    https,
    agents: https + (await authority.certificate('agents')),
  };
}

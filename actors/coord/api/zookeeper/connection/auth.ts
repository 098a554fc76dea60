/** Authentication of a connection: by its address and certificate, and by `addauth`. */
import { createHash } from 'node:crypto';
import type { TcpConnection, TcpEnds } from '#actors/ports/actor.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import { digestIdentity, superIdentity } from '../../access/identities.ts';
import type { GatewaySettings } from '../config/settings.ts';

type Origin = Pick<TcpConnection, 'remoteAddress' | 'subject'>;

/**
 * Returns the identities that a connection has from the start: its address and its certificate's
 * subject.
 */
export function connectionIdentities(origin: Origin, settings: GatewaySettings): Identity[] {
  const identities = [
    ...certificateIdentities(origin, settings),
    { scheme: 'ip', id: origin.remoteAddress },
  ];
  return settings.skipAcl ? [superIdentity, ...identities] : identities;
}

function certificateIdentities(
  { subject }: Origin,
  { x509SuperUser }: GatewaySettings,
): Identity[] {
  // The connection is plaintext, or its client has presented no certificate.
  if (subject === undefined) return [];
  const identity = { scheme: 'x509', id: subject };
  return subject === x509SuperUser ? [superIdentity, identity] : [identity];
}

/** Whether the peer's account needs no login. Asks the kernel, so callers keep the result. */
export function isTrusted(ends: TcpEnds | undefined, { isTrustedPeer }: GatewaySettings): boolean {
  return isTrustedPeer === undefined || (ends !== undefined && isTrustedPeer(ends));
}

/**
 * The client expects another ensemble. It is disconnected without a reply, so that it tries another
 * address.
 */
export const WRONG_ENSEMBLE = 'wrong ensemble';

/**
 * Returns the identities that the credentials add, or undefined if authentication fails or the
 * scheme is unknown.
 */
export function authenticate(
  scheme: string,
  credentials: Buffer,
  origin: Origin,
  settings: GatewaySettings,
): Identity[] | typeof WRONG_ENSEMBLE | undefined {
  switch (scheme) {
    // Every connection has the identity of its address from the start.
    case 'ip':
      return [];
    case 'x509':
      return origin.subject === undefined ? undefined : certificateIdentities(origin, settings);
    case 'digest': {
      if (!settings.digestEnabled) return undefined;
      const identity = hashCredentials(credentials.toString(), settings.digestAlgorithm);
      return identity.id === settings.superDigest ? [superIdentity, identity] : [identity];
    }
    case 'ensemble': {
      const names = settings.ensembleNames;
      const isExpected =
        names.length === 0 || credentials.length === 0 || names.includes(credentials.toString());
      return isExpected ? [] : WRONG_ENSEMBLE;
    }
    default:
      return undefined;
  }
}

/** Limit per connection, because all its identities are logged with every write. */
const IDENTITIES_MAX = 64;

/** Prepends the new identities without duplicates. Returns undefined if the limit is reached. */
export function withIdentities(
  known: readonly Identity[],
  added: readonly Identity[],
): readonly Identity[] | undefined {
  if (known.length >= IDENTITIES_MAX) return undefined;
  const isNew = (one: Identity) =>
    !known.some(({ scheme, id }) => scheme === one.scheme && id === one.id);
  return [...added.filter(isNew), ...known];
}

/** Whether the identities satisfy `enforcedAuthSchemes`. */
export function satisfiesEnforcedAuth(
  identities: readonly Identity[],
  { enforcedAuthSchemes }: GatewaySettings,
): boolean {
  return (
    enforcedAuthSchemes.length === 0 ||
    identities.some(({ scheme }) => enforcedAuthSchemes.includes(scheme))
  );
}

/** As in ZooKeeper, text without a colon is accepted and used as the user name. */
function hashCredentials(secret: string, algorithm: GatewaySettings['digestAlgorithm']): Identity {
  if (algorithm === 'SHA1' && secret.indexOf(':') > 0) return digestIdentity(secret);
  const [user] = secret.split(':', 1);
  return {
    scheme: 'digest',
    id: `${user}:${createHash(algorithm).update(secret).digest('base64')}`,
  };
}

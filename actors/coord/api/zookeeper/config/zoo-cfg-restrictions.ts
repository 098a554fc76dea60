/**
 * The unsupported keys with which ZooKeeper keeps clients out. If we only reported that they have no
 * effect, we would admit those clients, so they stop the start. A key that concerns a port which is
 * not opened restricts nothing.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Property } from './properties.ts';
import type { GatewaySettings } from './settings.ts';

/** By key, without the prefix `zookeeper.`. */
export type UnsupportedProperties = ReadonlyMap<string, Property>;

/** ZooKeeper's own providers, whose schemes are built in. */
const BUILT_IN_PROVIDER =
  /^org\.apache\.zookeeper\.server\.auth\.(SASL|Digest|IP|X509|Ensemble)AuthenticationProvider$/;
const TLS_CLASS_KEYS = ['ssl.authProvider', 'ssl.context.supplier.class', 'ssl.trustManager'];
const QUORUM_KEYS = [
  'sslQuorum',
  'quorum.auth.serverRequireSasl',
  'quorum.auth.learnerRequireSasl',
];

/** Throws BAD_ARGUMENT with key and line. */
export function refuseRestrictions(
  properties: UnsupportedProperties,
  settings: GatewaySettings,
  hasMetricsPort: boolean,
): void {
  for (const [key, { value, line }] of properties) {
    const reason = value && explainRefusal(key, value, settings, hasMetricsPort);
    if (reason) throw new MesozooError('BAD_ARGUMENT', `zoo.cfg: line ${line}: ${key}: ${reason}`);
  }
}

function explainRefusal(
  key: string,
  value: string,
  { admin, metrics, secure }: GatewaySettings,
  hasMetricsPort: boolean,
): string | undefined {
  const adminRemedy = 'set admin.enableServer=false, or remove this line';
  if (key === 'admin.needClientAuth' && admin && isTrue(value))
    return `the admin server cannot require a client certificate; ${adminRemedy}`;
  if (key === 'admin.forceHttps' && admin && isTrue(value))
    return `the admin server accepts plain HTTP from its own host, and from others if MESOZOO_HTTP_TLS allows it; ${adminRemedy}`;
  // With both ports, ZooKeeper serves the metrics to everybody too.
  if (key === 'metricsProvider.httpsPort' && metrics && !hasMetricsPort)
    return 'metrics cannot be limited to HTTPS clients with a certificate; use metricsProvider.httpPort to serve them without one, or remove metricsProvider.className';
  if (TLS_CLASS_KEYS.includes(key) && secure && value !== 'x509')
    return 'a Java class cannot check TLS clients; remove this line, and put the CAs to trust in ssl.trustStore.location';
  // Such a class can replace a built-in scheme, such as `digest`, with a stricter one.
  if (key.startsWith('authProvider.') && !BUILT_IN_PROVIDER.test(value))
    return 'a Java class cannot authenticate clients; remove this line, and use the scheme digest, sasl, x509 or ip';
  return undefined;
}

/** Returns a line that requires TLS or a login between the members. */
export function findQuorumRestriction(properties: UnsupportedProperties): Property | undefined {
  return QUORUM_KEYS.map((key) => properties.get(key)).find((one) => one && isTrue(one.value));
}

function isTrue(value: string): boolean {
  return /^(true|yes)$/i.test(value);
}

/** Finds the certificates of a server that expire soon. The cluster's own CAs never expire. */
import type { HostFinding } from '#protocol/cluster/host-report.ts';
import { HTTPS_BACKDATE_MS, readCertificate, readLifetimeMs } from '../net/tls/renewal.ts';

const WARNING_MS = 14 * 86_400_000;

const names = {
  host: 'the host certificate',
  http: 'the HTTPS certificate or its CA',
  zookeeper: 'the certificate for ZooKeeper clients',
  nats: "the NATS server's certificate or its CA",
  login: 'the client certificate for NATS',
} as const;

/** In Unix milliseconds; undefined for a certificate that the process does not have. */
export type Expiries = { readonly [Use in keyof typeof names]?: number | undefined };

/** The options are those of runtime/process/config.ts. */
export function inspectCertificates(
  expiries: Expiries,
  options: { readonly httpCert?: string | undefined; readonly hostHttpCert?: string | undefined },
): HostFinding[] {
  return Object.entries(names).flatMap(([use, name]) => {
    const expiryMs = expiries[use as keyof Expiries];
    if (!expiresSoon(expiryMs)) return [];
    const remainingMs = expiryMs - Date.now();
    // The cluster's own certificates may be configured to last less than the warning period. They
    // are renewed with two thirds of their lifetime left, so one third means that renewal fails.
    const isOwn = use === 'host' || (use === 'http' && options.httpCert === undefined);
    if (isOwn && remainingMs > readOwnLifetimeMs(options.hostHttpCert) / 3) return [];
    return {
      code: 'CERTIFICATE_EXPIRING',
      severity: remainingMs > 0 ? 'warning' : 'degraded',
      key: use,
      message: `${name} ${remainingMs > 0 ? 'expires' : 'expired'} at ${new Date(expiryMs).toISOString()}`,
    };
  });
}

export function expiresSoon(expiryMs: number | undefined): expiryMs is number {
  return expiryMs !== undefined && expiryMs - Date.now() < WARNING_MS;
}

/** On an agent-only host the issuer's setting counts, which its HTTPS certificate shows. */
function readOwnLifetimeMs(hostHttpCert: string | undefined): number {
  const issued = hostHttpCert && readCertificate(hostHttpCert);
  if (!issued) return readLifetimeMs();
  return issued.validToDate.getTime() - issued.validFromDate.getTime() - HTTPS_BACKDATE_MS;
}

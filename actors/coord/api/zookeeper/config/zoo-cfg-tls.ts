/** Parses the client TLS settings in zoo.cfg. */
import type { SecureClientSettings, StoreSettings } from './settings.ts';
import { INT_MAX, PORT_MAX, type ZooCfgValues } from './zoo-cfg-values.ts';

/** ZooKeeper's default. */
const DETECTION_TIMEOUT_MS = 5_000;

export function parseTls(values: ZooCfgValues): SecureClientSettings | undefined {
  const clientAuth = values.matching(
    'ssl.clientAuth',
    /^(none|want|need)$/i,
    'none, want or need',
  ) as SecureClientSettings['clientAuth'] | undefined;
  const port = values.integer('secureClientPort', 0, PORT_MAX) || undefined;
  const isUnified = values.flag('client.portUnification') ?? false;
  const keyStore = parseStore(values, 'keyStore');
  const checks = {
    revocationsPath: parseCrlPath(values),
    verifiesClientAddress: verifiesClientAddress(values),
  };
  const detectionTimeoutMs =
    values.integer('ssl.handshakeDetectionTimeoutMillis', 1, INT_MAX) ?? DETECTION_TIMEOUT_MS;
  const reloadsFiles = values.flag('client.certReload') ?? false;
  if (port === undefined && !isUnified) return undefined;
  if (keyStore === undefined)
    throw values.invalid(
      port === undefined ? 'client.portUnification' : 'secureClientPort',
      'needs ssl.keyStore.location, a file with key and certificate',
    );
  return {
    port,
    isUnified,
    address: values.text('secureClientPortAddress'),
    keyStore,
    trustStore: parseStore(values, 'trustStore'),
    clientAuth: (clientAuth?.toLowerCase() as typeof clientAuth) ?? 'need',
    protocols: parseProtocols(values),
    cipherSuites: values.list('ssl.ciphersuites') ?? [],
    reloadsFiles,
    detectionTimeoutMs,
    ...checks,
  };
}

function parseStore(
  values: ZooCfgValues,
  store: 'keyStore' | 'trustStore',
): StoreSettings | undefined {
  values.matching(
    `ssl.${store}.type`,
    /^(pem|pkcs12)$/i,
    'PEM or PKCS12 (keytool -importkeystore with -deststoretype PKCS12 converts a JKS)',
  );
  const path = values.text(`ssl.${store}.location`);
  if (path === undefined) return undefined;
  const password = values.text(`ssl.${store}.password`);
  return { path, password, passwordPath: values.text(`ssl.${store}.passwordPath`) };
}

/**
 * As in ZooKeeper, `ssl.protocol` applies if there is no list. `TLS` is Java's name for all
 * versions.
 */
function parseProtocols(values: ZooCfgValues): readonly string[] {
  const one = values.text('ssl.protocol');
  const named = one === undefined || one.toUpperCase() === 'TLS' ? [] : [one];
  return values.list('ssl.enabledProtocols') ?? named;
}

/**
 * Java fetches CRLs from the certificate's distribution points, or uses OCSP. Neither is supported
 * here, so these settings are rejected: ignoring them would let the operator believe that
 * revocation is checked.
 */
function parseCrlPath(values: ZooCfgValues): string | undefined {
  if (values.flag('ssl.ocsp') === true)
    throw values.invalid(
      'ssl.ocsp',
      'OCSP is not supported; remove this line and use ssl.crl=true with ssl.crl.location',
    );
  const path = values.text('ssl.crl.location');
  if (values.flag('ssl.crl') !== true) {
    if (path !== undefined) throw values.invalid('ssl.crl.location', 'requires ssl.crl=true');
    return undefined;
  }
  if (path === undefined)
    throw values.invalid(
      'ssl.crl',
      'CRLs are not fetched from the network; set ssl.crl.location (a mesozoo extension) to a PEM file ' +
        'with a CRL for each CA in ssl.trustStore.location',
    );
  return path;
}

/** As in ZooKeeper, client hostname verification also requires `ssl.hostnameVerification`. */
function verifiesClientAddress(values: ZooCfgValues): boolean {
  const isVerified = values.flag('ssl.hostnameVerification') ?? true;
  return (values.flag('ssl.clientHostnameVerification') ?? false) && isVerified;
}

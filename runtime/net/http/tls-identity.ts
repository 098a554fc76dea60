/**
 * The certificate of a process's HTTP ports: read from files, or issued in memory by the cluster's
 * CA. Either kind is replaced while the process runs (docs/design/hosts.md#certificates).
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { hostname, networkInterfaces } from 'node:os';
import type { Logger } from '#actors/ports/actor.ts';
import { isLoopback } from '#actors/shared/http/server.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { decodePem } from '../../basics/user-text.ts';
import {
  generateHttpsKey,
  isRenewalDue,
  readCertificate,
  readFileStamp,
  readLifetimeMs,
} from '../tls/renewal.ts';
import type { HttpTls, Identity } from './tls-port.ts';

/** The files are polled, because a file watch would miss a symbolic link that is repointed. */
const POLL_INTERVAL_MS = 1_000;

/** The first four are the options of runtime/process/config.ts. */
export interface HttpTlsOptions {
  readonly httpTls: 'required' | 'optional' | 'off';
  readonly httpCert?: string | undefined;
  readonly httpKey?: string | undefined;
  readonly hostHttpCert?: string | undefined;
  readonly listenHosts: readonly string[];
  /** Names for an issued certificate, in addition to the host's own name and addresses. */
  readonly names: readonly string[];
}

interface IdentitySource {
  load(): Promise<Identity>;
  isStale(current: Identity): boolean;
}

/**
 * Resolves with undefined if TLS is off or not needed. `getSecret` returns the secret from which the
 * CA derives. Rejects with BAD_ARGUMENT; if a later reload fails, the previous certificate stays.
 */
export async function openHttpTls(
  options: HttpTlsOptions,
  getSecret: () => string,
  log: Pick<Logger, 'info' | 'error'>,
): Promise<HttpTls | undefined> {
  const { httpTls, httpCert, httpKey, hostHttpCert, listenHosts } = options;
  if (httpKey !== undefined && httpCert === undefined)
    throw new MesozooError('BAD_ARGUMENT', '--http-key requires --http-cert');
  if (httpTls === 'off' || (httpCert === undefined && listenHosts.every(isLoopback)))
    return undefined;
  // An agent-only host cannot issue a certificate, and so has a file in `hostHttpCert`.
  const path = httpCert ?? hostHttpCert;
  const source =
    path === undefined ? createIssuer(options, getSecret) : createReader(path, httpKey);
  const tls = {
    isRequired: httpTls === 'required',
    identity: await source.load(),
    close: () => clearInterval(timer),
  };
  const timer: NodeJS.Timeout = setInterval(async () => {
    if (!source.isStale(tls.identity)) return;
    try {
      tls.identity = await source.load();
      log.info('replaced the HTTPS certificate', { expiryMs: tls.identity.expiryMs });
    } catch (error) {
      log.error('keeping the previous HTTPS certificate', { reason: (error as Error).message });
    }
  }, POLL_INTERVAL_MS).unref();
  return tls;
}

/** Returns the expiries of the certificates that every kind of process may have. */
export function readOwnExpiries(hostCert: string | undefined, tls: HttpTls | undefined) {
  const host = hostCert === undefined ? undefined : readCertificate(hostCert);
  return { host: host?.validToDate.getTime(), http: tls?.identity.expiryMs };
}

function createReader(certPath: string, keyPath = certPath): IdentitySource {
  const paths = [...new Set([certPath, keyPath])];
  const readStamps = () => paths.map(readFileStamp).join();
  let stamps: string;
  return {
    isStale: () => readStamps() !== stamps,
    async load() {
      // Taken before reading, so that a concurrent change causes another reload.
      stamps = readStamps();
      try {
        const [cert, key = cert] = paths.map((path) => decodePem(readFileSync(path), path));
        return parseIdentity(cert!, key!);
      } catch (cause) {
        throw new MesozooError(
          'BAD_ARGUMENT',
          `--http-cert, --http-key: expected a certificate and its unencrypted key in PEM in ${paths.join(' and ')} (${(cause as Error).message})`,
          { cause },
        );
      }
    },
  };
}

function createIssuer(
  { listenHosts, names }: HttpTlsOptions,
  getSecret: () => string,
): IdentitySource {
  const lifetimeMs = readLifetimeMs();
  const listNames = () => {
    const addresses = Object.values(networkInterfaces())
      .flatMap((each = []) => each)
      .filter(({ scopeid }) => !scopeid)
      .map(({ address }) => address);
    return [...names, hostname(), ...listenHosts, ...addresses].filter(
      (name) => name !== '0.0.0.0' && name !== '::',
    );
  };
  let secret: string;
  let certified: string[];
  return {
    isStale: ({ expiryMs }) =>
      secret !== getSecret() ||
      isRenewalDue(expiryMs, lifetimeMs) ||
      // The host was renamed, or has a new address.
      listNames().some((name) => !certified.includes(name)),
    async load() {
      const { CertificateAuthority } = await import('../tls/authority.ts');
      secret = getSecret();
      certified = listNames();
      const { publicKey, pem } = generateHttpsKey();
      return parseIdentity(
        await new CertificateAuthority(secret).issueHttps('https', publicKey, certified),
        pem,
      );
    },
  };
}

/** Throws if OpenSSL cannot serve with this pair. */
function parseIdentity(cert: string, key: string): Identity {
  process.getBuiltinModule('node:tls').createSecureContext({ cert, key });
  const leaf = new X509Certificate(cert);
  // OpenSSL compares the keys only if they are of the same type.
  if (!leaf.checkPrivateKey(createPrivateKey(key)))
    throw new RangeError('the key does not match the certificate');
  const expiries = cert
    .match(/-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs)!
    .map((each) => new X509Certificate(each).validToDate.getTime());
  return { cert, key, fingerprint: leaf.fingerprint256, expiryMs: Math.min(...expiries) };
}

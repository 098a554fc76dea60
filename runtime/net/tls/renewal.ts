/** The lifetime and renewal of the cluster's certificates (docs/design/hosts.md#certificates). */
import { generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { tryRead } from '../../basics/try-read.ts';
import { decodePem } from '../../basics/user-text.ts';

const DEFAULT_DAYS = 90;
/** Apple's systems reject server certificates that are valid for much longer. */
const DAYS_MAX = 730;
const DAYS_MIN = 0.0001;
/** A clock that shows an earlier time has not been set since the host booted. */
const EARLIEST_PLAUSIBLE_MS = Date.UTC(2026, 0);
/** For clients whose clocks are behind. Browsers limit the whole period of validity. */
export const HTTPS_BACKDATE_MS = 30 * DAY_MS;

/** Reads MESOZOO_CERTIFICATE_DAYS. Throws BAD_ARGUMENT. */
export function readLifetimeMs(env = process.env): number {
  const days = Number(env.MESOZOO_CERTIFICATE_DAYS || DEFAULT_DAYS);
  if (days >= DAYS_MIN && days <= DAYS_MAX) return days * DAY_MS;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `MESOZOO_CERTIFICATE_DAYS: expected a number of days from ${DAYS_MIN} to ${DAYS_MAX}`,
  );
}

/**
 * A certificate is renewed after a third of its lifetime, which leaves the rest for outages and for
 * clocks that are ahead. One that was issued while the clock was far ahead is replaced as well: it is
 * valid for too long, or not yet.
 */
export function isRenewalDue(expiryMs: number, lifetimeMs: number, nowMs = Date.now()): boolean {
  const remainingMs = expiryMs - nowMs;
  const isFromFuture = remainingMs - lifetimeMs > Math.min(lifetimeMs / 2, HTTPS_BACKDATE_MS);
  return remainingMs < (lifetimeMs * 2) / 3 || (isFromFuture && nowMs > EARLIEST_PLAUSIBLE_MS);
}

/** Renewal is polled, because one long timer would miss a suspend or a step of the clock. */
export function getCheckIntervalMs(lifetimeMs: number): number {
  return Math.min(5_000, lifetimeMs / 10);
}

/** Generates the key of an HTTPS certificate. `pem` is the private key. */
export function generateHttpsKey(): { readonly publicKey: KeyObject; readonly pem: string } {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return { publicKey, pem: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string };
}

/** Returns the first certificate in a PEM file, or undefined if that is missing or damaged. */
export function readCertificate(path: string): X509Certificate | undefined {
  return tryRead(() => new X509Certificate(decodePem(readFileSync(path), path)));
}

/**
 * Returns a value that changes whenever the file, or the target of a link, is written or replaced.
 */
export function readFileStamp(path: string): string {
  try {
    const { dev, ino, size, mtimeNs, ctimeNs } = statSync(path, { bigint: true });
    return [dev, ino, size, mtimeNs, ctimeNs].join(':');
  } catch (error) {
    // The reload will hit the same error and log it.
    return (error as Error).message;
  }
}

/**
 * Postpones Caddy's renewal of a certificate that is still valid. Caddy renews whenever a client
 * asks for the domain, and stops serving the certificate if we refuse the permission. So we take the
 * lock with which several Caddys share a storage: Caddy then waits, and serves the old certificate.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tryReadText } from '../basics/try-read.ts';

/** Caddy waits five minutes for a lock. It takes one over whose time `updated` has passed. */
const HOLD_MS = 600_000;
const HOLDER = 'mesozoo-ingress';

/** An error is only logged, because it costs no more than an early order. */
export function setRenewalLock(storage: string, domain: string, isHeld: boolean): void {
  const path = join(storage, 'locks', `issue_cert_${domain}.lock`);
  const lock = { created: new Date(), updated: new Date(Date.now() + HOLD_MS), holder: HOLDER };
  try {
    if (tryReadText(path)?.includes(HOLDER)) rmSync(path);
    if (isHeld) writeFileSync(path, JSON.stringify(lock), { flag: 'wx' });
  } catch (error) {
    console.error(`cannot change the lock of ${domain}: ${(error as Error).message}`);
  }
}

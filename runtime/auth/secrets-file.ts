/** Lets a process follow the secrets that its supervisor rotates, without a restart. */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { type Keyring, readKeyring } from '#protocol/auth/keyring.ts';
import { anyText, list, parseChecked, record, refine } from '#protocol/core/checks.ts';
import { tryReadText } from '../basics/try-read.ts';

/** No process uses an older reading, so the supervisor needs no acknowledgement of a change. */
export const SECRETS_CACHE_MS = 100;

const generations = refine(list(anyText), ({ length }) => length > 0);
const fileWithKeyring = record({
  keyring: record({
    current: anyText,
    accepted: generations,
    known: generations,
    passwords: generations,
  }),
});

/**
 * Follows the keyring in `secrets.json`, or in the `host.json` of an agent-only host. `secret`
 * applies until the first rotation has added one.
 */
export function followKeyring(path: string | undefined, secret: string): () => Keyring {
  let keyring = readKeyring(secret);
  let validUntilMs = 0;
  return () => {
    if (path === undefined || performance.now() < validUntilMs) return keyring;
    validUntilMs = performance.now() + SECRETS_CACHE_MS;
    // A lost or damaged file must not stop a running cluster. `mesozoo doctor` reports it.
    keyring = parseChecked(tryReadText(path) ?? '', fileWithKeyring)?.keyring ?? keyring;
    return keyring;
  };
}

/** Returns a secret that no other host knows, generating it on first use. */
export function loadLocalSecret(path: string): string {
  const read = () => readFileSync(path, 'utf8');
  if (!existsSync(path) || read() === '')
    writeFileSync(path, randomBytes(32).toString('hex'), { mode: 0o600 });
  return read();
}

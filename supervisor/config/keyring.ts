/** What each phase of a rotation does to `secrets.json`. Repeating a change has no effect. */
import { createHmac } from 'node:crypto';
import { type Keyring, readKeyring } from '#protocol/auth/keyring.ts';
import { SECRETS_CACHE_MS } from '#runtime/auth/secrets-file.ts';
import type { DataDirectory, Secrets } from './data-directory.ts';

/**
 * A host reports a phase this long after applying it. By then its processes have read the file, and
 * have had time to replace their HTTPS certificates, as its NATS servers have to reload.
 */
export const SETTLE_MS = SECRETS_CACHE_MS + 1_400;

export function getKeyring({ keyring, system }: Secrets): Keyring {
  return keyring ?? readKeyring(system);
}

/** Returns the variable through which the children of a trusted host follow rotations. */
export function buildKeyringEnv(data: DataDirectory): Record<string, string> {
  return { MESOZOO_KEYRING_FILE: data.resolve('secrets.json') };
}

/**
 * Replaces a secret that was installed but never used. Its passwords become valid only if the
 * rotation `isPrepared`, because an old password can then be exchanged for the new one.
 */
export function installSecret(
  secrets: Secrets,
  rotationId: string,
  next: string,
  isPrepared = false,
): Secrets {
  const keyring = getKeyring(secrets);
  const known = [...new Set([...keyring.known, next])];
  const accepted = [keyring.current, next];
  const passwords = isPrepared ? accepted : [keyring.current];
  return { ...secrets, rotationId, keyring: { ...keyring, accepted, known, passwords } };
}

/** The roles' NATS passwords are derived, so that there is only one secret to distribute. */
export function switchSecret(secrets: Secrets): Secrets {
  const keyring = getKeyring(secrets);
  const current = keyring.accepted.at(-1)!;
  if (current === keyring.current) return secrets;
  const derive = (role: string) =>
    `s_${createHmac('sha256', current).update(`mesozoo: role ${role}`).digest().toString('hex', 0, 18)}`;
  return {
    ...secrets,
    coord: derive('coord'),
    master: derive('master'),
    agent: derive('agent'),
    client: derive('client'),
    system: current,
    keyring: { ...keyring, current, passwords: [current] },
  };
}

export function retireSecret(secrets: Secrets): Secrets {
  const { keyring } = secrets;
  if (keyring === undefined) return secrets;
  const only = [keyring.current];
  return { ...secrets, keyring: { ...keyring, accepted: only, passwords: only } };
}

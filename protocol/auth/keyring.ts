/** The generations of a secret that can be rotated (docs/design/access.md#secret-rotation). */

export interface Keyring {
  /** Presented, and used to seal and sign. */
  readonly current: string;
  /** These authenticate: `current` and, during a rotation, its successor or predecessor. */
  readonly accepted: readonly string[];
  /**
   * All generations, oldest first, because sealed data is never rewritten. What must not change,
   * such as the system's identity in ACLs, is derived from the first.
   */
  readonly known: readonly string[];
  /** These yield valid user passwords: `current` and, in a prepared rotation, its successor. */
  readonly passwords: readonly string[];
}

/** A fixed secret, or a function that returns its latest keyring. */
export type SecretSource = string | (() => Keyring);

export function readKeyring(source: SecretSource): Keyring {
  if (typeof source !== 'string') return source();
  return { current: source, accepted: [source], known: [source], passwords: [source] };
}

export function mapKeyring(keyring: Keyring, derive: (secret: string) => string): Keyring {
  return {
    current: derive(keyring.current),
    accepted: keyring.accepted.map(derive),
    known: keyring.known.map(derive),
    passwords: keyring.passwords.map(derive),
  };
}

/** Turns the system secret into credentials of the `digest` scheme. */
export function toSystemDigest(source: SecretSource): () => Keyring {
  return () => mapKeyring(readKeyring(source), (secret) => `system:${secret}`);
}

export function isRetired(source: SecretSource, secret: string): boolean {
  const { accepted, known } = readKeyring(source);
  return known.includes(secret) && !accepted.includes(secret);
}

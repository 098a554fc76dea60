/**
 * Encodings of a host's Ed25519 key. The private key is generated on the host and never leaves it.
 * The same key identifies the host in its certificate and, encoded as an nkey, to NATS
 * (docs/design/hosts.md#host-keys-and-nats-servers).
 */
import { createHash, createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Codec } from 'nkeys.js/lib/codec.js';
import { Prefix } from 'nkeys.js/lib/nkeys.js';

/** Returns the 32 bytes of the public key in base64url, as stored in the host registry. */
export function encodePublicKey(key: KeyObject): string {
  return toPublicKey(key).export({ format: 'jwk' }).x as string;
}

export function decodePublicKey(text: string): KeyObject {
  return createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x: text }, format: 'jwk' });
}

/**
 * Returns the SHA-256 digest of the public key's SPKI encoding, which is the value that is pinned.
 */
export function fingerprintKey(key: KeyObject): Buffer {
  return createHash('sha256')
    .update(toPublicKey(key).export({ type: 'spki', format: 'der' }))
    .digest();
}

export function toNkey(encodedKey: string): string {
  return Buffer.from(Codec.encode(Prefix.User, Buffer.from(encodedKey, 'base64url'))).toString();
}

/**
 * Returns a function that signs a NATS server's challenge with the private key in this PEM file.
 */
export function createNkeyAuthenticator(
  path: string,
): (nonce?: string) => { nkey: string; sig: string } {
  const key = createPrivateKey(readFileSync(path));
  const nkey = toNkey(encodePublicKey(key));
  return (nonce = '') => ({ nkey, sig: sign(null, Buffer.from(nonce), key).toString('base64') });
}

function toPublicKey(key: KeyObject): KeyObject {
  return key.type === 'public' ? key : createPublicKey(key);
}

/**
 * The key of a machine: Ed25519, made there, and never sent. Its certificate is for this key, and NATS knows a machine
 * by it too: as an nkey, which is the same key in another spelling (docs/decisions/0048).
 */
import { createHash, createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Codec } from 'nkeys.js/lib/codec.js';
import { Prefix } from 'nkeys.js/lib/nkeys.js';

/** The 32 bytes of the public key in base64url, as the tree has it. */
export function publicTextOf(key: KeyObject): string {
  return publicOf(key).export({ format: 'jwk' }).x as string;
}

export function publicKeyFrom(text: string): KeyObject {
  return createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x: text }, format: 'jwk' });
}

/** SHA-256 of the public key as certificates hold it (SPKI): what is pinned. */
export function fingerprintOf(key: KeyObject): Buffer {
  return createHash('sha256')
    .update(publicOf(key).export({ type: 'spki', format: 'der' }))
    .digest();
}

export function nkeyOf(publicText: string): string {
  return Buffer.from(Codec.encode(Prefix.User, Buffer.from(publicText, 'base64url'))).toString();
}

/** Answers the challenges of NATS servers with the private key in this PEM file. */
export function nkeyProver(path: string): (nonce?: string) => { nkey: string; sig: string } {
  const key = createPrivateKey(readFileSync(path));
  const nkey = nkeyOf(publicTextOf(key));
  return (nonce = '') => ({ nkey, sig: sign(null, Buffer.from(nonce), key).toString('base64') });
}

function publicOf(key: KeyObject): KeyObject {
  return key.type === 'public' ? key : createPublicKey(key);
}

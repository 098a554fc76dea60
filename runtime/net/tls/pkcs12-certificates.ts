/**
 * Extracts the certificates from a PKCS12 store (RFC 7292). Node can only open stores with a
 * private key, and a trust store from keytool has none.
 */
import { createDecipheriv, pbkdf2Sync } from 'node:crypto';
import {
  type DerValue,
  decodeDerNumber,
  decodeObjectId,
  getDerChild,
  parseDerValue,
  parseDerValues,
  SEQUENCE_TAG,
} from './der.ts';

const ids = {
  data: '1.2.840.113549.1.7.1',
  encryptedData: '1.2.840.113549.1.7.6',
  certificateBag: '1.2.840.113549.1.12.10.1.3',
  pbes2: '1.2.840.113549.1.5.13',
} as const;

/** The hash functions and ciphers of PBES2 (RFC 8018) that keytool and openssl use. */
const hashes: Readonly<Record<string, string>> = {
  '1.2.840.113549.2.7': 'sha1',
  '1.2.840.113549.2.9': 'sha256',
  '1.2.840.113549.2.10': 'sha384',
  '1.2.840.113549.2.11': 'sha512',
};
const ciphers: Readonly<Record<string, { readonly name: string; readonly keyBytes: number }>> = {
  '2.16.840.1.101.3.4.1.2': { name: 'aes-128-cbc', keyBytes: 16 },
  '2.16.840.1.101.3.4.1.22': { name: 'aes-192-cbc', keyBytes: 24 },
  '2.16.840.1.101.3.4.1.42': { name: 'aes-256-cbc', keyBytes: 32 },
};

/** The store uses a legacy encryption scheme, which is not supported. */
export class LegacyEncryptionError extends Error {}

/**
 * Returns the certificates in DER. Throws LegacyEncryptionError, RangeError for an invalid store,
 * or a node:crypto error for a wrong password.
 */
export function readPkcs12Certificates(store: Buffer, password: string): readonly Buffer[] {
  const safe = getDerChild(parseDerValue(store), 1, 1, 0);
  return parseDerValues(parseDerValue(safe.content).content)
    .flatMap((info) => readBags(info, password))
    .filter((bag) => decodeObjectId(getDerChild(bag, 0)) === ids.certificateBag)
    .map((bag) => getDerChild(bag, 1, 0, 1, 0).content);
}

function readBags(info: DerValue, password: string): readonly DerValue[] {
  const kind = decodeObjectId(getDerChild(info, 0));
  if (kind === ids.data)
    return parseDerValues(parseDerValue(getDerChild(info, 1, 0).content).content);
  if (kind !== ids.encryptedData) return [];
  const encrypted = getDerChild(info, 1, 0, 1);
  const plain = decrypt(getDerChild(encrypted, 1), getDerChild(encrypted, 2).content, password);
  return parseDerValues(parseDerValue(plain).content);
}

function decrypt(algorithm: DerValue, bytes: Buffer, password: string): Buffer {
  if (decodeObjectId(getDerChild(algorithm, 0)) !== ids.pbes2) throw new LegacyEncryptionError();
  const [salt, iterations, ...others] = parseDerValues(getDerChild(algorithm, 1, 0, 1).content);
  const hashId = others.find(({ tag }) => tag === SEQUENCE_TAG);
  const hash = hashId === undefined ? 'sha1' : hashes[decodeObjectId(getDerChild(hashId, 0))];
  const cipher = ciphers[decodeObjectId(getDerChild(algorithm, 1, 1, 0))];
  if (salt === undefined || iterations === undefined)
    throw new RangeError('the PBES2 parameters have no salt');
  if (hash === undefined || cipher === undefined) throw new LegacyEncryptionError();
  const key = pbkdf2Sync(
    password,
    salt.content,
    decodeDerNumber(iterations),
    cipher.keyBytes,
    hash,
  );
  const decipher = createDecipheriv(cipher.name, key, getDerChild(algorithm, 1, 1, 1).content);
  return Buffer.concat([decipher.update(bytes), decipher.final()]);
}

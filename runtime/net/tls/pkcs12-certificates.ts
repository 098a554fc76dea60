/**
 * Extracts the certificates from a PKCS12 store (RFC 7292). Node can only open stores with a
 * private key, and a trust store from keytool has none.
 */
import { createDecipheriv, pbkdf2Sync } from 'node:crypto';
import { type AsnType, Integer, Sequence } from 'asn1js';
import { decodeAsn1, getChild, getContent, getTypeId, listChildren } from './asn1.ts';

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
  const authenticatedSafe = getContent(getChild(decodeAsn1(store), 1, 1, 0));
  return listChildren(decodeAsn1(authenticatedSafe))
    .flatMap((contentInfo) => readBags(contentInfo, password))
    .filter((bag) => getTypeId(bag) === ids.certificateBag)
    .map((bag) => getContent(getChild(bag, 1, 0, 1, 0)));
}

function readBags(contentInfo: AsnType, password: string): readonly AsnType[] {
  const kind = getTypeId(contentInfo);
  if (kind === ids.data) return listChildren(decodeAsn1(getContent(getChild(contentInfo, 1, 0))));
  if (kind !== ids.encryptedData) return [];
  const encrypted = getChild(contentInfo, 1, 0, 1);
  const plain = decrypt(getChild(encrypted, 1), getContent(getChild(encrypted, 2)), password);
  return listChildren(decodeAsn1(plain));
}

function decrypt(algorithm: AsnType, bytes: Buffer, password: string): Buffer {
  if (getTypeId(algorithm) !== ids.pbes2) throw new LegacyEncryptionError();
  const keyDerivation = getChild(algorithm, 1, 0);
  const encryption = getChild(algorithm, 1, 1);
  const [salt, iterations, ...others] = listChildren(getChild(keyDerivation, 1));
  if (salt === undefined || !(iterations instanceof Integer))
    throw new RangeError('the PBES2 parameters lack the salt or the iteration count');
  const hashAlgorithm = others.find((value) => value instanceof Sequence);
  const hash = hashAlgorithm === undefined ? 'sha1' : hashes[getTypeId(hashAlgorithm)];
  const cipher = ciphers[getTypeId(encryption)];
  if (hash === undefined || cipher === undefined) throw new LegacyEncryptionError();
  const rounds = Number(iterations.toBigInt());
  const key = pbkdf2Sync(password, getContent(salt), rounds, cipher.keyBytes, hash);
  const decipher = createDecipheriv(cipher.name, key, getContent(getChild(encryption, 1)));
  return Buffer.concat([decipher.update(bytes), decipher.final()]);
}

/** Encrypts the cluster's secrets with a passphrase: scrypt and AES-256-GCM. */

import { createCipheriv, createDecipheriv, randomBytes, scryptSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { MesozooError } from '#protocol/core/errors.ts';
import { parseSecrets, type Secrets } from '../config/data-directory.ts';
import { withFileErrors } from './file-errors.ts';

const SALT_BYTES = 16;
const TAG_BYTES = 16;
/** OWASP's recommendation for scrypt. It takes 128 MiB. */
const SCRYPT_COST = { N: 2 ** 17, r: 8, p: 1, maxmem: 2 ** 28 };
const PASSPHRASE_LENGTH_MIN = 12;

/** Returns the file's first line. Throws BAD_ARGUMENT or DISK_FAILED. */
export function readPassphrase(path: string): string {
  const text = withFileErrors(`read ${path}`, () => readFileSync(path, 'utf8'));
  const passphrase = text.split(/\r?\n/)[0]!.normalize();
  if (passphrase.length >= PASSPHRASE_LENGTH_MIN) return passphrase;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${path}: the first line must be a passphrase of at least ${PASSPHRASE_LENGTH_MIN} characters`,
  );
}

/** Returns the salt, the ciphertext and its tag, in base64. */
export function encryptSecrets(secrets: Secrets, passphrase: string): string {
  const salt = randomBytes(SALT_BYTES);
  const cipher = createCipheriv('aes-256-gcm', ...deriveKeyAndNonce(passphrase, salt));
  const ciphertext = [cipher.update(JSON.stringify(secrets)), cipher.final()];
  return Buffer.concat([salt, ...ciphertext, cipher.getAuthTag()]).toString('base64');
}

/** Throws BAD_BACKUP for a wrong passphrase. */
export function decryptSecrets(encrypted: string, passphrase: string): Secrets {
  const bytes = Buffer.from(encrypted, 'base64');
  const salt = bytes.subarray(0, SALT_BYTES);
  const decipher = createDecipheriv('aes-256-gcm', ...deriveKeyAndNonce(passphrase, salt));
  const plaintext = decipher.update(bytes.subarray(SALT_BYTES, -TAG_BYTES));
  try {
    decipher.setAuthTag(bytes.subarray(-TAG_BYTES)).final();
  } catch (cause) {
    throw new MesozooError(
      'BAD_BACKUP',
      "the passphrase does not decrypt the backup's secrets: use the one that it was saved with",
      { cause },
    );
  }
  return parseSecrets(plaintext.toString(), 'the backup');
}

function deriveKeyAndNonce(passphrase: string, salt: Buffer): [key: Buffer, nonce: Buffer] {
  const derived = scryptSync(passphrase, salt, 44, SCRYPT_COST);
  return [derived.subarray(0, 32), derived.subarray(32)];
}

/** Encrypts the cluster's secrets with a passphrase: scrypt and AES-256-GCM. */

import { createCipheriv, createDecipheriv, randomBytes, scryptSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { listEarlierPassphrases } from '#formats/backup.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { succeeds, tryRead } from '#runtime/basics/try-read.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { parseSecrets, type Secrets } from '../config/data-directory.ts';
import type { Manifest } from './backup-file.ts';
import { withFileErrors } from './file-errors.ts';

const SALT_BYTES = 16;
const TAG_BYTES = 16;
/** OWASP's recommendation for scrypt. It takes 128 MiB. */
const SCRYPT_COST = { N: 2 ** 17, r: 8, p: 1, maxmem: 2 ** 28 };
const PASSPHRASE_LENGTH_MIN = 12;

/** Returns the file's first line, without the spaces around it, which nobody would type again. Throws BAD_ARGUMENT or DISK_FAILED. */
export function readPassphrase(path: string): string {
  return decodePassphrase(readFile(path), path);
}

function decodePassphrase(bytes: Buffer, path: string): string {
  // NFKC makes a copied no-break space the one that is typed.
  const passphrase = decodeText(bytes, path, /\n.*/gs).split('\n')[0]!.trim().normalize('NFKC');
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

/** Throws BAD_BACKUP for a wrong passphrase, and as `readPassphrase` does. */
export function decryptSecrets({ secrets, isPassphraseText }: Manifest, path: string): Secrets {
  // Read only once, because the file may be a pipe.
  const file = readFile(path);
  const decode = () => decodePassphrase(file, path);
  const passphrases = isPassphraseText ? [decode()] : listEarlierPassphrases(file, tryRead(decode));
  const bytes = Buffer.from(secrets!, 'base64');
  const salt = bytes.subarray(0, SALT_BYTES);
  for (const passphrase of passphrases) {
    const decipher = createDecipheriv('aes-256-gcm', ...deriveKeyAndNonce(passphrase, salt));
    const plaintext = decipher.update(bytes.subarray(SALT_BYTES, -TAG_BYTES));
    if (succeeds(() => decipher.setAuthTag(bytes.subarray(-TAG_BYTES)).final()))
      return parseSecrets(plaintext.toString(), 'the backup');
  }
  throw new MesozooError(
    'BAD_BACKUP',
    "the passphrase does not decrypt the backup's secrets: use the one that it was saved with",
  );
}

function readFile(path: string): Buffer {
  return withFileErrors(`read ${path}`, () => readFileSync(path));
}

function deriveKeyAndNonce(passphrase: string, salt: Buffer): [key: Buffer, nonce: Buffer] {
  const derived = scryptSync(passphrase, salt, 44, SCRYPT_COST);
  return [derived.subarray(0, 32), derived.subarray(32)];
}

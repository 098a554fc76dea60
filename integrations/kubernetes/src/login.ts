/** The secret that all adapters of one Kubernetes cluster share. It may be any bytes. */
import { createCipheriv, createDecipheriv, createHash, createHmac, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { decodeVerbatim } from '../../../runtime/basics/user-text.ts';
import { FatalError } from './errors.ts';

/** Names the format. The byte never occurs in UTF-8, so the quorum always replies in base64. */
const FORMAT = Buffer.of(0xff);
const NONCE_BYTES = 13;
const TAG_BYTES = 16;

export type Login = ReturnType<typeof loadLogin>;

/** Data is also encrypted, because operators can read NATS replies and backups despite an ACL. */
export function loadLogin(file: string) {
  if (!existsSync(file)) {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, `${randomBytes(32).toString('hex')}\n`, { flag: 'wx', flush: true });
    console.error(`Created the login ${file}. Keep a copy: the data cannot be read without it.`);
  }
  const secret = decodeVerbatim(readFileSync(file), file, /./gs).trim();
  if (secret.length < 32 || statSync(file).mode & 0o077)
    throw new FatalError(`the login ${file} needs 32 characters or more, and mode 600`);
  const derive = (purpose: string) => createHmac('sha256', secret).update(purpose).digest();
  const key = derive('encryption');
  const digest = `kubernetes:${derive('password').toString('hex')}`;
  const id = `kubernetes:${createHash('sha1').update(digest).digest('base64')}`;
  return {
    auth: [{ scheme: 'digest', auth: digest }],
    acl: [{ permissions: 0b11111, scheme: 'digest', id }],
    encrypt(data: Buffer): Buffer {
      const nonce = Buffer.concat([FORMAT, randomBytes(NONCE_BYTES - FORMAT.length)]);
      const cipher = createCipheriv('aes-256-gcm', key, nonce);
      return Buffer.concat([nonce, cipher.update(data), cipher.final(), cipher.getAuthTag()]);
    },
    decrypt(data: Buffer): Buffer {
      const cipher = createDecipheriv('aes-256-gcm', key, data.subarray(0, NONCE_BYTES));
      cipher.setAuthTag(data.subarray(-TAG_BYTES));
      return Buffer.concat([cipher.update(data.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]);
    },
  };
}

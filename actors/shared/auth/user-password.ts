/**
 * User passwords are not stored. Holders of the system secret derive them; an agent sends a
 * hash to the master.
 */
import { createHash, createHmac } from 'node:crypto';

/**
 * `digest` is `system:<secret>`. The result starts with `u_` because nats-server would parse bare
 * digits as a number.
 */
export function derivePassword(digest: string, name: string, nonce: string): string {
  const proof = createHmac('sha256', digest).update(`mesozoo: password of ${name} ${nonce}`);
  return `u_${proof.digest('hex').slice(0, 40)}`;
}

/** A fast hash is enough, because the password is 160 random bits. */
export function passwordSha256(password: string): string {
  return createHash('sha256').update(password).digest('hex');
}

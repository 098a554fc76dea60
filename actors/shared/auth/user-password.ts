/** A user's password is kept nowhere: whoever has the system's secret derives it, all others check it by its hash. */
import { createHash, createHmac } from 'node:crypto';

/** `digest`: `system:<secret>`. It begins with a letter and an underscore: nats-server reads bare numbers as numbers. */
export function passwordOf(digest: string, name: string, nonce: string): string {
  const proof = createHmac('sha256', digest).update(`mesozoo: password of ${name} ${nonce}`);
  return `u_${proof.digest('hex').slice(0, 40)}`;
}

/** A quick hash is enough: the password is 160 random bits, and no word. */
export function passwordSha256(password: string): string {
  return createHash('sha256').update(password).digest('hex');
}

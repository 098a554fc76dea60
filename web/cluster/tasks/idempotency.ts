import { AUTOMATIC_KEY_PREFIX } from '../../../protocol/tasks/history-api.ts';

/** Returns a key that makes it safe to resend a task-creating request after a lost reply. */
export function newIdempotencyKey(): string {
  // crypto.randomUUID exists only over TLS or on localhost.
  return AUTOMATIC_KEY_PREFIX + crypto.getRandomValues(new BigUint64Array(2)).join('-');
}

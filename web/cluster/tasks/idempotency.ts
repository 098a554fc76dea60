import { AUTOMATIC_KEY_PREFIX } from '../../../protocol/tasks/history-api.ts';

/** With it a request that makes tasks can be sent again, where the connection broke before its answer. */
export function newIdempotencyKey(): string {
  // crypto.randomUUID is only there with TLS, or on localhost.
  return AUTOMATIC_KEY_PREFIX + crypto.getRandomValues(new BigUint64Array(2)).join('-');
}

/** Classifies failed scheduler calls: which errors cause a resubscription, and which end the subscription. */

import { type ErrorCode, isTransient, type MesozooError } from '#protocol/core/errors.ts';
import type { CallBody } from './scheduler-link.ts';

/**
 * Calls that do not change the master's state. If one times out, there is no need to resubscribe.
 */
export const readOnlyCalls: ReadonlySet<CallBody['type']> = new Set([
  'EXPLAIN',
  'READ_OUTPUT',
  'FOLLOW_OUTPUT',
  'ATTACH',
  'EXEC',
  'SIGNAL',
]);

/** Errors meaning that the master does not know the subscription or is no longer the leader. */
export const subscriptionLostErrors: ReadonlySet<ErrorCode> = new Set([
  'NOT_SUBSCRIBED',
  'NOT_LEADER',
]);

export function mayRetrySubscribe(error: MesozooError): boolean {
  return isTransient(error) || error.code === 'NOT_SUBSCRIBED' || error.code === 'INTERNAL';
}

export type End = 'TORN_DOWN' | 'REJECTED' | 'DISMISSED';

/** SUBSCRIBE errors that lead to a more specific final state than `rejected`. */
export const endByError: Readonly<Partial<Record<ErrorCode, End>>> = {
  NO_FRAMEWORK: 'TORN_DOWN',
  // Another instance subscribed while this one was being persisted; treat it as a regular takeover.
  FAILED_OVER: 'DISMISSED',
};

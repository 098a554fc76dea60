/** Sets how long a connection by name tries each of the name's addresses. */
import { setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net';

/** Leaves time for a lost SYN, and for the next address within the 5 s of a join's connection. */
const ADDRESS_TIMEOUT_MS = 2_000;

/**
 * Node abandons each address but the last after 250 ms, so it does not reach a distant server whose
 * last address has no route. This affects the whole process, so the client library must not call it.
 */
export function raiseAddressTimeout(): void {
  setDefaultAutoSelectFamilyAttemptTimeout(ADDRESS_TIMEOUT_MS);
}

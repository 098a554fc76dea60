/**
 * The session lease, used for self-fencing. A leader never expires a session earlier than one
 * timeout after a majority last confirmed it (actors/coord/sessions/session-reporter.ts), so the
 * client can compute locally how long the session is certain to stay alive. Replies from a single
 * member do not renew the lease, because a partitioned member keeps replying.
 */
import type { Clock } from '../../ports/actor.ts';
import type { CoordClient } from '../contract.ts';

/**
 * Returns the time until the session can expire, minus a safety margin. Zero or less means that it
 * may have expired.
 */
export function leaseRemainingMs(client: CoordClient, clock: Clock): number {
  if (client.state !== 'connected' && client.state !== 'suspended') return 0;
  const { confirmedMs, timeoutMs, timing } = client;
  return confirmedMs + timeoutMs - timing.marginMs - clock.monotonicMs();
}

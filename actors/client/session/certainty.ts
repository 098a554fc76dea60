/**
 * Self-fencing: for how long a session is certain to be alive still. No leader gives a session away sooner than its timeout
 * after a majority has confirmed that it lives (actors/coord/sessions/session-reports.ts), so a client that knows when that was can
 * tell without asking. Answers of a single member do not count: one that is cut off goes on answering.
 */
import type { Clock } from '../../ports/actor.ts';
import type { CoordClient } from '../contract.ts';

/** Milliseconds until the session may have been given away, less the margin; zero or below when it may have been. */
export function certainForMs(client: CoordClient, clock: Clock): number {
  if (client.state !== 'connected' && client.state !== 'suspended') return 0;
  const { confirmedMs, timeoutMs, timing } = client;
  return confirmedMs + timeoutMs - timing.marginMs - clock.monotonicMs();
}

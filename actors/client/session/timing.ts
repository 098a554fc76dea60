/** The client's intervals, made from the session's timeout and the coords' own times (contract.ts). */
import { BEAT_MS, SLOW_BEAT_MS } from '../../core/beat.ts';
import { clientMarginMs } from '../../core/session-margins.ts';
import type { ClientTiming } from '../contract.ts';

/** Until a session is open and its holder has said how often the quorum hears of sessions. */
const REPORT_INTERVAL_MS = 200;
/** However long a session lasts, a holder that is gone is noticed: until then no watch fires. */
const PING_MAX_MS = 1_500;
/** To notice that the leading coord is gone, elect another, and be confirmed by it. */
const ELECTION_MS = 1_100;

/**
 * A ping tells how long ago a majority knew that the session lives: mostly since the ping before it. So who holds something
 * is at worst two pings and a report behind; the rest of the timeout is for an election, without which nobody confirms.
 * In a lull of the quorum (coord/tempo.ts) it tells of itself: pings may be as far apart as leaves that much.
 */
export function timingOf(
  timeoutMs: number,
  reportIntervalMs = REPORT_INTERVAL_MS,
  given: Partial<ClientTiming> = {},
): ClientTiming {
  const pingIntervalMs =
    given.pingIntervalMs ?? Math.min(PING_MAX_MS, Math.max(reportIntervalMs, timeoutMs / 8));
  const marginMs = clientMarginMs(timeoutMs, reportIntervalMs);
  const beatMs = timeoutMs - marginMs - ELECTION_MS >= SLOW_BEAT_MS ? SLOW_BEAT_MS : BEAT_MS;
  return {
    tickMs: Math.min(200, Math.max(20, timeoutMs / 40)),
    pingIntervalMs,
    quietPingIntervalMs: Math.max(1, Math.floor(pingIntervalMs / beatMs)) * beatMs,
    probeAfterMs: Math.min(400, timeoutMs / 6),
    silenceMs: Math.min(1_200, timeoutMs / 4),
    stuckMs: Math.max(2_000, timeoutMs / 2),
    resendMs: 1_000,
    attachRetryMs: Math.min(500, timeoutMs / 8),
    marginMs,
    renewalMs: Math.min(timeoutMs / 2, 2 * pingIntervalMs + reportIntervalMs),
    ...given,
  };
}

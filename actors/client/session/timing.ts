/**
 * Derives the client's intervals (`ClientTiming`) from the session timeout and the coords' report
 * interval.
 */

import { clientMarginMs } from '../../core/session-margins.ts';
import { COALESCING_PERIOD_MS, SLOW_COALESCING_PERIOD_MS } from '../../core/timer-coalescing.ts';
import type { ClientTiming } from '../contract.ts';

/** Default for the coords' session report interval, until the owner returns the real one. */
const REPORT_INTERVAL_MS = 200;
/** Upper limit even for long timeouts, because no watch fires until a failed owner is noticed. */
const PING_MAX_MS = 1_500;
/** Time to detect a failed leader, elect a new one, and have it confirm the session. */
const ELECTION_MS = 1_100;

/**
 * A ping reply says when a majority last confirmed the session, which is usually at the previous
 * ping. A lease is therefore at most two ping intervals plus one report interval old. The rest of
 * the timeout covers an election, during which nothing is confirmed. While the quorum is quiescent,
 * a reply confirms the ping itself, so pings can be further apart as long as that reserve remains.
 */
export function computeTiming(
  timeoutMs: number,
  reportIntervalMs = REPORT_INTERVAL_MS,
  overrides: Partial<ClientTiming> = {},
): ClientTiming {
  const pingIntervalMs =
    overrides.pingIntervalMs ?? Math.min(PING_MAX_MS, Math.max(reportIntervalMs, timeoutMs / 8));
  const marginMs = clientMarginMs(timeoutMs, reportIntervalMs);
  const beatMs =
    timeoutMs - marginMs - ELECTION_MS >= SLOW_COALESCING_PERIOD_MS
      ? SLOW_COALESCING_PERIOD_MS
      : COALESCING_PERIOD_MS;
  return {
    tickMs: Math.min(200, Math.max(20, timeoutMs / 40)),
    pingIntervalMs,
    idlePingIntervalMs: Math.max(1, Math.floor(pingIntervalMs / beatMs)) * beatMs,
    probeAfterMs: Math.min(400, timeoutMs / 6),
    silenceMs: Math.min(1_200, timeoutMs / 4),
    stuckMs: Math.max(2_000, timeoutMs / 2),
    resendMs: 1_000,
    attachRetryMs: Math.min(500, timeoutMs / 8),
    marginMs,
    renewalMs: Math.min(timeoutMs / 2, 2 * pingIntervalMs + reportIntervalMs),
    ...overrides,
  };
}

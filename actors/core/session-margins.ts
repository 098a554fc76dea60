/**
 * The margins that keep two programs from holding one lock (decision 21): who holds must have stopped believing in his
 * session before a leader may end it. Both count from when the session was last heard of, as far as a majority knows.
 *
 * | client | believes at most | the leader waits |
 * | --- | --- | --- |
 * | ours | timeout − `clientMarginMs` | timeout |
 * | ZooKeeper's | `answeredForMs` + `toleratedSilenceMs` | timeout + `expiryGraceMs` |
 *
 * `reportIntervalMs`: how often coords tell the leader of sessions. Our client learns it when its session opens.
 */

/** So much sooner our client lets go: for clocks that run apart by a hundredth, and a busy program whose timers come late. */
export function clientMarginMs(timeoutMs: number, reportIntervalMs: number): number {
  return timeoutMs / 100 + reportIntervalMs;
}

/**
 * ZooKeeper's clients give up a connection on which nothing has come for so long (ClientCnxn, `readTimeout`), and a coord
 * closes one of which no majority has heard for so long.
 */
export function toleratedSilenceMs(timeoutMs: number): number {
  return (timeoutMs * 2) / 3;
}

/** What such a client asks later waits for a majority's word. It pings after a third, and a report takes its interval. */
export function answeredForMs(timeoutMs: number, reportIntervalMs: number): number {
  return timeoutMs / 3 + reportIntervalMs;
}

/** Such a client keeps no margin, so the leader does: the interval in `answeredForMs`, and time for the last answer's way. */
export function expiryGraceMs(reportIntervalMs: number, heartbeatMs: number): number {
  return reportIntervalMs + 2 * heartbeatMs;
}

/** After so long a silence a session could end before the next regular report has arrived: it is reported at once. */
export function urgentAfterMs(timeoutMs: number, reportIntervalMs: number): number {
  return timeoutMs - 2 * reportIntervalMs;
}

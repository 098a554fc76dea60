/**
 * The safety margins of session leases (docs/design/sessions.md#margins). To keep two clients from
 * holding one lock, a client must consider its session lost before the leader may expire it. Both
 * count from the last heartbeat that a majority knows of.
 *
 * | client | trusts its session for at most | the leader waits |
 * | --- | --- | --- |
 * | ours | timeout − `clientMarginMs` | timeout |
 * | ZooKeeper's | `localReplyWindowMs` + `zookeeperReadTimeoutMs` | timeout + `expiryGraceMs` |
 *
 * The leader discounts its own pauses, and a new leader counts from its election. Both only
 * lengthen the wait.
 *
 * `reportIntervalMs` is how often coords report active sessions to the leader. Our client learns it
 * when its session opens.
 */

/**
 * How much earlier our client gives up its lease. Covers 1 % of clock drift, and late timers in a
 * busy program.
 */
export function clientMarginMs(timeoutMs: number, reportIntervalMs: number): number {
  return timeoutMs / 100 + reportIntervalMs;
}

/**
 * ZooKeeper's clients drop a connection that has been silent for this long (ClientCnxn,
 * `readTimeout`). A coord closes a connection whose session no majority has confirmed for this
 * long.
 */
export function zookeeperReadTimeoutMs(timeoutMs: number): number {
  return (timeoutMs * 2) / 3;
}

/**
 * How long after a majority's confirmation a coord replies to a ZooKeeper client without waiting
 * for the next one. The client pings after a third of the timeout, and a report takes one interval.
 */
export function localReplyWindowMs(timeoutMs: number, reportIntervalMs: number): number {
  return timeoutMs / 3 + reportIntervalMs;
}

/**
 * ZooKeeper's clients keep no margin, so the leader adds one: the report interval in
 * `localReplyWindowMs`, and 0.3 s for the transit of the last bytes and the client's reaction.
 * The Java client sleeps for 0.1 s before it reports a disconnection.
 */
export function expiryGraceMs(reportIntervalMs: number): number {
  return reportIntervalMs + 300;
}

/**
 * A session that was silent for this long could expire before the next regular report arrives, so
 * it is reported immediately.
 */
export function urgentReportAfterMs(timeoutMs: number, reportIntervalMs: number): number {
  return timeoutMs - 2 * reportIntervalMs;
}

/**
 * The leader expires a master's session up to `stepsMax` steps late, if the master has asked for
 * that and is still connected to NATS (docs/design/actors.md#busy-hosts). The master's lease does
 * not count the extension, so it only widens the gap between two leaders.
 */
export const sessionExtension = { stepMs: 1000, stepsMax: 8 } as const;

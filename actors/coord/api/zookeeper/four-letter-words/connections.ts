/** `cons` and `dump`: connections, sessions and their ephemeral znodes. */

import {
  type ConnectionReport,
  hex,
  type ServerReport,
  type SessionReport,
} from '../stats/report.ts';
import { countItems } from '../stats/text-output.ts';
import { javaDate } from './java-date.ts';

/** A connection has no session during its handshake, or if it only sends a four-letter word. */
export function connectionLine(connection: ConnectionReport, isFull: boolean): string {
  const { address, port, queued, received, sent, session } = connection;
  const host = address.includes(':') ? `[${address}]` : address;
  const counts = `queued=${queued},recved=${received},sent=${sent}`;
  const state = session === undefined ? 0 : 1;
  const more = isFull && session !== undefined ? `,${sessionPart(session)}` : '';
  return ` /${host}:${port}[${state}](${counts}${more})`;
}

function sessionPart(session: NonNullable<ConnectionReport['session']>): string {
  const { min, avg, max } = session.latencyMs;
  return [
    `sid=${hex(session.sessionId)}`,
    `lop=${session.lastOperation}`,
    `est=${session.establishedAtMs}`,
    `to=${session.timeoutMs}`,
    `lcxid=0x${(session.lastXid >>> 0).toString(16)}`,
    `lzxid=${hex(session.lastZxid)}`,
    `lresp=${session.lastResponseAtMs}`,
    `llat=${session.lastLatencyMs}`,
    `minlat=${min}`,
    // ZooKeeper shows a connection's average as an integer.
    `avglat=${Math.trunc(avg)}`,
    `maxlat=${max}`,
  ].join(',');
}

/** The format of the admin command `stats`. */
export function briefConnectionBody(connection: ConnectionReport): Record<string, unknown> {
  return {
    remote_socket_address: `${connection.address}:${connection.port}`,
    interest_ops: 1,
    outstanding_requests: connection.queued,
    packets_received: connection.received,
    packets_sent: connection.sent,
  };
}

/** The format of the admin command `connections`. */
export function connectionBody(connection: ConnectionReport): Record<string, unknown> {
  const { session } = connection;
  const brief = briefConnectionBody(connection);
  if (session === undefined) return brief;
  return {
    ...brief,
    session_id: session.sessionId,
    last_operation: session.lastOperation,
    established: session.establishedAtMs,
    session_timeout: session.timeoutMs,
    last_cxid: session.lastXid,
    last_zxid: session.lastZxid,
    last_response_time: session.lastResponseAtMs,
    last_latency: session.lastLatencyMs,
    min_latency: session.latencyMs.min,
    // ZooKeeper shows a connection's average as an integer.
    avg_latency: Math.trunc(session.latencyMs.avg),
    max_latency: session.latencyMs.max,
  };
}

/** Counts each combination of session and path. */
export function* countWatches({ watchesBySession }: ServerReport): Generator<string, number> {
  let count = 0;
  for (const [, paths] of watchesBySession) count += yield* countItems(paths);
  return count;
}

export interface SessionGroups {
  /** Session ids by time of expiry, in ascending order. */
  readonly byExpiry: readonly (readonly [expiresAtMs: number, sessionIds: readonly bigint[]])[];
  /** The sessions that have ephemerals. */
  readonly owners: readonly SessionReport[];
}

/** Yields an empty piece for each session. */
export function* groupSessions({ sessions }: ServerReport): Generator<string, SessionGroups> {
  const byExpiry = new Map<number, bigint[]>();
  const owners: SessionReport[] = [];
  for (const session of sessions) {
    const group = byExpiry.getOrInsert(session.expiresAtMs, []);
    group.push(session.sessionId);
    if (session.ephemeralCount > 0) owners.push(session);
    yield '';
  }
  return { byExpiry: [...byExpiry].sort(([one], [other]) => one - other), owners };
}

export function* sessionsDump(report: ServerReport): Generator<string> {
  const { byExpiry, owners } = yield* groupSessions(report);
  const sessionCount = byExpiry.reduce((sum, [, ids]) => sum + ids.length, 0);
  const expiryDates = new Map<bigint, string>();
  yield `SessionTracker dump:\nSession Sets (${byExpiry.length})/(${sessionCount}):\n`;
  for (const [expiresAtMs, ids] of byExpiry) {
    const date = javaDate(expiresAtMs);
    yield `${ids.length} expire at ${date}:\n`;
    for (const id of ids) {
      expiryDates.set(id, date);
      yield `\t${hex(id)}\n`;
    }
  }
  yield `ephemeral nodes dump:\nSessions with Ephemerals (${owners.length}):\n`;
  for (const { sessionId, ephemerals } of owners) {
    yield `${hex(sessionId)}:\n`;
    for (const path of ephemerals) yield `\t${path}\n`;
  }
  const lines: string[] = [];
  for (const { address, port, session } of report.connections) {
    yield '';
    if (session === undefined) continue;
    // A read-only session is local to this coord, and so is not among the sessions above. Nor is
    // one that was opened while this long answer was being written.
    const date = expiryDates.get(session.sessionId) ?? javaDate(0);
    lines.push(
      `1 expire at ${date}:\n\tip: /${address}:${port} sessionId: ${hex(session.sessionId)}\n`,
    );
  }
  yield `Connections dump:\nConnections Sets (${lines.length})/(${lines.length}):\n`;
  yield* lines;
}

/** Builds the `ServerReport` of a coord on demand. */

import type { MemberId, SessionId } from '#protocol/core/ids.ts';
import type { SessionView, ZnodeState } from '../../znodes/model/contract.ts';
import type { ClientConnection } from './connection/connection.ts';
import type { Gateway, GatewayOptions } from './gateway.ts';
import type { ConnectionReport, ServerMode, ServerReport, SessionReport } from './stats/report.ts';
import type { MemberInfo } from './stats/server-info.ts';
import { mapLazily } from './stats/text-output.ts';

export interface ReportOptions
  extends Pick<GatewayOptions, 'process' | 'settings' | 'host' | 'port' | 'clock'> {
  readonly gateway: Gateway;
  readonly state: ZnodeState;
  readonly member: MemberId;
  readonly isServing: boolean;
  readonly memberInfo: MemberInfo;
  readonly startedMs: number;
}

const NONE = -1;

export function buildServerReport(options: ReportOptions): ServerReport {
  const { gateway, state, member, memberInfo, process, settings, host, port, clock } = options;
  const nowMs = clock.wallMs();
  // Until the members have exchanged their addresses, only this coord's port is known.
  const findAddress = (id: MemberId) =>
    memberAddress(state, id) ?? {
      address: host,
      clientPort: id === member ? port : 0,
      quorum: undefined,
    };
  const sumFileBytes = (isSnapshot: boolean) =>
    memberInfo.files
      .filter(({ name }) => name.startsWith('snapshot') === isSnapshot)
      .reduce((sum, { bytes }) => sum + bytes, 0);
  return {
    version: process.version,
    builtOn: process.builtOn,
    isServing: options.isServing && !memberInfo.isCatchingUp,
    mode: toServerMode(memberInfo, member),
    serverId: member,
    leaderId: memberInfo.leader,
    leaderAddress:
      memberInfo.leader === undefined ? undefined : findAddress(memberInfo.leader).address,
    members: [
      ...memberInfo.members.map((id) => ({ id, role: 'participant' as const })),
      ...memberInfo.observers.map((id) => ({ id, role: 'observer' as const })),
    ]
      .sort((one, other) => one.id - other.id)
      .map(({ id, role }) => ({ id, role, ...findAddress(id), ...memberInfo.peerStatus(id) })),
    latencyMs: gateway.latencyMs.report(),
    received: gateway.received,
    sent: gateway.sent,
    outstanding: gateway.outstanding,
    zxid: BigInt(state.zxid),
    proposalBytes: { last: NONE, min: NONE, max: NONE },
    responseBytes: gateway.responseBytes.report(NONE),
    connections: mapLazily(gateway.connections, (connection) =>
      connectionReport(connection, nowMs),
    ),
    connectionCount: gateway.connections.size,
    get sessions() {
      return mapLazily(clientSessions(state), (session) => sessionReport(state, session, nowMs));
    },
    sessionCount: state.clientSessionCount,
    get watchesBySession() {
      return mapLazily(gateway.watches.sessions(), ([id, paths]) => [toLong(id), paths] as const);
    },
    get watchesByPath() {
      return mapLazily(
        gateway.watches.paths(),
        ([path, ids]) => [path, mapLazily(ids, toLong)] as const,
      );
    },
    watchCount: gateway.watches.total,
    nodeCount: state.nodeCount,
    ephemeralsCount: state.ephemeralCount,
    approximateDataBytes: state.approximateBytes,
    dataDirectory: process.dataDirectory,
    dataBytes: sumFileBytes(true),
    logBytes: sumFileBytes(false),
    lastSnapshot: memberInfo.lastSnapshot,
    digests: memberInfo.digests,
    uptimeMs: Math.round(clock.monotonicMs() - options.startedMs),
    openFiles: process.openFiles(),
    openFilesMax: process.openFilesMax,
    environment: process.environment,
    configuration: {
      clientPort: port,
      secureClientPort: settings.secure?.port,
      tickTimeMs: settings.tickTimeMs,
      maxClientConnections: settings.maxClientConnections,
      sessionTimeoutMinMs: settings.sessionTimeoutMinMs,
      sessionTimeoutMaxMs: settings.sessionTimeoutMaxMs,
      clientPortListenBacklog: settings.clientPortListenBacklog,
    },
    initialConfiguration: process.initialConfiguration,
    metrics: gateway.counters.report(),
    summaries: gateway.counters.summaries(),
    series: process.series(),
  };
}

/**
 * Parses a member's address from the configuration. If the client address is the wildcard, the
 * quorum host is used.
 */
function memberAddress({ configuration }: ZnodeState, id: MemberId) {
  const { members, observers = [] } = configuration;
  const text = [...members, ...observers].find((one) => one.id === id)?.address;
  const parts = /^(.+):(\d+):(\d+);(.+):(\d+)/.exec(text ?? '');
  if (parts === null) return undefined;
  const [, host = '', port, electionPort, client = '', clientPort] = parts;
  return {
    address: client === '0.0.0.0' ? host : client,
    clientPort: Number(clientPort),
    quorum: { host, port: Number(port), electionPort: Number(electionPort) },
  };
}

function toServerMode({ role, leader, members, observers }: MemberInfo, own: MemberId): ServerMode {
  // Without a leader, a coord can serve only read-only sessions.
  if (leader === undefined) return 'read-only';
  if (observers.includes(own)) return 'observer';
  if (members.length === 1 && observers.length === 0) return 'standalone';
  return role === 'leading' ? 'leader' : 'follower';
}

/**
 * Only the leader knows the expiry times. This reports the latest possible one, a full timeout from
 * now.
 */
function sessionReport(
  state: ZnodeState,
  { id, timeoutMs, ephemeralCount }: SessionView,
  nowMs: number,
): SessionReport {
  return {
    sessionId: toLong(id),
    timeoutMs,
    expiresAtMs: nowMs + timeoutMs,
    ephemeralCount,
    ephemerals: state.ephemerals(id),
  };
}

function* clientSessions(state: ZnodeState): Iterable<SessionView> {
  for (const session of state.sessions()) if (!session.isMemberSession) yield session;
}

function connectionReport(connection: ClientConnection, nowMs: number): ConnectionReport {
  const { tcp } = connection.options;
  const { session, statistics } = connection;
  const { latencyMs, last, received, sent, establishedMs } = statistics;
  const toWallMs = (monotonicMs: number) =>
    Math.round(nowMs - (connection.options.clock.monotonicMs() - monotonicMs));
  return {
    address: tcp.remoteAddress,
    port: tcp.remotePort,
    isSecure: tcp.isSecure,
    queued: connection.outstanding,
    received,
    sent,
    session:
      // A connection has no session during its handshake, or if it only sends a four-letter word.
      session === ''
        ? undefined
        : {
            sessionId: toLong(session),
            timeoutMs: connection.timeoutMs,
            establishedAtMs: toWallMs(establishedMs),
            lastOperation: shortNames[last.type] ?? 'NA',
            lastXid: last.xid,
            lastZxid: BigInt(last.zxid),
            lastResponseAtMs: Math.round(last.atMs),
            lastLatencyMs: Math.max(0, latencyMs.last),
            latencyMs: latencyMs.report(),
          },
  };
}

function toLong(session: SessionId): bigint {
  return BigInt.asIntN(64, BigInt(`0x${session}`));
}

/** The abbreviations of ZooKeeper's `Request.op2String`, for `cons`. */
const shortNames: Readonly<Record<number, string>> = {
  1: 'CREA',
  2: 'DELE',
  3: 'EXIS',
  4: 'GETD',
  5: 'SETD',
  6: 'GETA',
  7: 'SETA',
  8: 'GETC',
  9: 'SYNC',
  11: 'PING',
  12: 'GETC',
  14: 'MULT',
  15: 'CREA',
  19: 'CREA',
  21: 'CREA',
  22: 'MULR',
  101: 'SETW',
  105: 'SETW',
  106: 'ADDW',
};

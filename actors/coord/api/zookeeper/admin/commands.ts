/**
 * The commands of ZooKeeper's AdminServer. `GET /commands/NAME` returns JSON with `command`,
 * `error`, and further fields named as in ZooKeeper.
 */

import { configurationPairs, environmentPairs } from '../four-letter-words/configuration.ts';
import {
  briefConnectionBody,
  connectionBody,
  countWatches,
  groupSessions,
  type SessionGroups,
} from '../four-letter-words/connections.ts';
import { fullVersion, monitorValues, summaryValues } from '../four-letter-words/monitor.ts';
import { type ConnectionReport, NOT_SERVING, type ServerReport } from '../stats/report.ts';
import { countItems, filterLazily, mapLazily } from '../stats/text-output.ts';
import { leaderBody, observersBody, votingViewBody, zabStateBody } from './ensemble.ts';
import { LazyJson, lazyArray, lazyObject } from './json.ts';

/** May contain bigints and lazy values, which json.ts writes. */
export type AdminBody = Readonly<Record<string, unknown>>;

/** The counters that the gateway resets after a command. */
export type AdminReset = 'connections' | 'statistics';

/**
 * ZooKeeper's current digest version. The hash itself differs, but only members of one ensemble
 * compare it.
 */
const DIGEST_VERSION = 2;

interface AdminCommand {
  /** The primary name, followed by the aliases. */
  readonly names: readonly string[];
  /** The command also works without a quorum. */
  readonly worksWithoutQuorum?: boolean;
  readonly resets?: AdminReset;
  /**
   * The command is not supported, and returns status 503 as a disabled command does in ZooKeeper.
   */
  readonly isUnsupported?: boolean;
  readonly body: (report: ServerReport) => AdminBody;
}

const unsupported = (message: string) => () => ({ error: message });

const commands: readonly AdminCommand[] = [
  {
    names: ['configuration', 'conf', 'config'],
    body: (report) =>
      Object.fromEntries(
        configurationPairs(report)
          .filter(([key]) => key !== 'dataDirSize' && key !== 'dataLogSize')
          .map(toSnakeCase),
      ),
  },
  { names: ['connection_stat_reset', 'crst'], resets: 'connections', body: () => ({}) },
  {
    names: ['connections', 'cons'],
    body: ({ connections }) => bySecurity(connections, connectionBody),
  },
  {
    names: ['dirs'],
    body: ({ dataBytes, logBytes }) => ({ datadir_size: dataBytes, logdir_size: logBytes }),
  },
  {
    names: ['dump'],
    body: (report) => ({
      expiry_time_to_session_ids: listSessions(report, ({ byExpiry }) => byExpiry),
      session_id_to_ephemeral_paths: listSessions(report, ({ owners }) =>
        mapLazily(owners, ({ sessionId, ephemerals }) => [sessionId, ephemerals]),
      ),
    }),
  },
  {
    names: ['environment', 'env', 'envi'],
    worksWithoutQuorum: true,
    body: (report) => Object.fromEntries(environmentPairs(report)),
  },
  {
    names: ['hash'],
    body: ({ digests }) => ({
      digests: digests.map(({ zxid, digest }) => ({
        zxid,
        digest: BigInt.asIntN(64, digest),
        digest_version: DIGEST_VERSION,
      })),
    }),
  },
  {
    names: ['initial_configuration', 'icfg'],
    body: ({ initialConfiguration }) => ({ initial_configuration: initialConfiguration }),
  },
  { names: ['is_read_only', 'isro'], body: ({ mode }) => ({ read_only: mode === 'read-only' }) },
  {
    names: ['last_snapshot', 'lsnp'],
    body: ({ lastSnapshot }) => ({
      zxid: lastSnapshot === undefined ? 'ffffffffffffffff' : lastSnapshot.zxid.toString(16),
      timestamp: lastSnapshot === undefined ? -1 : Math.floor(lastSnapshot.savedAtMs / 1000),
    }),
  },
  { names: ['leader', 'lead'], body: leaderBody },
  {
    names: ['monitor', 'mntr'],
    body: (report) =>
      Object.fromEntries(
        [...monitorValues(report), ...summaryValues(report)].map(({ name, value }) => [
          name,
          value,
        ]),
      ),
  },
  { names: ['observer_connection_stat_reset', 'orst'], resets: 'connections', body: () => ({}) },
  { names: ['observers', 'obsr'], body: observersBody },
  {
    names: ['restore', 'rest'],
    worksWithoutQuorum: true,
    isUnsupported: true,
    body: unsupported(
      'restore is not supported: all changes go through consensus, so one member cannot replace its tree',
    ),
  },
  { names: ['ruok'], body: () => ({}) },
  { names: ['server_stats', 'srvr'], body: statistics },
  {
    names: ['snapshot', 'snap'],
    worksWithoutQuorum: true,
    isUnsupported: true,
    body: unsupported('snapshot is not supported: each member takes its snapshots automatically'),
  },
  { names: ['stat_reset', 'srst'], resets: 'statistics', body: () => ({}) },
  {
    names: ['stats', 'stat'],
    body: (report) => ({
      ...statistics(report),
      ...bySecurity(report.connections, briefConnectionBody),
    }),
  },
  {
    names: ['system_properties', 'sysp'],
    worksWithoutQuorum: true,
    body: ({ environment }) =>
      Object.fromEntries([...environment].sort(([a], [b]) => (a < b ? -1 : 1))),
  },
  { names: ['voting_view'], body: votingViewBody },
  {
    names: ['watch_summary', 'wchs'],
    body: (report) => ({
      num_connections: lazyCount(countItems(report.watchesBySession)),
      num_paths: lazyCount(countItems(report.watchesByPath)),
      num_total_watches: lazyCount(countWatches(report)),
    }),
  },
  {
    names: ['watches', 'wchc'],
    body: (report) => ({ session_id_to_watched_paths: lazyGroups(report.watchesBySession) }),
  },
  {
    names: ['watches_by_path', 'wchp'],
    body: (report) => ({ path_to_session_ids: lazyGroups(report.watchesByPath) }),
  },
  { names: ['zabstate'], worksWithoutQuorum: true, body: zabStateBody },
];

const byName = new Map(commands.flatMap((command) => command.names.map((name) => [name, command])));

/** The commands listed on the index page. */
export const adminCommandNames: readonly string[] = commands
  .filter(({ isUnsupported }) => isUnsupported !== true)
  .map(({ names }) => names[0] as string);

/**
 * As in ZooKeeper, the status is 200 even if the command fails. Only unsupported commands get 503.
 */
export function adminStatus(name: string): 200 | 503 {
  return byName.get(name)?.isUnsupported === true ? 503 : 200;
}

/** Returns all names of a command. */
export function listAdminAliases(name: string): readonly string[] {
  return byName.get(name)?.names ?? [];
}

/** Runs a command. Failure is reported in the body's `error` field. */
export function runAdminCommand(name: string, report: ServerReport): AdminBody {
  const command = byName.get(name);
  if (command === undefined) return { command: name, error: `Unknown command: ${name}` };
  if (!report.isServing && command.worksWithoutQuorum !== true)
    return { command: name, error: NOT_SERVING };
  return { command: command.names[0] as string, error: null, ...command.body(report) };
}

/** Returns the counters that the command resets, if any. */
export function adminReset(name: string): AdminReset | undefined {
  return byName.get(name)?.resets;
}

function statistics(report: ServerReport): Record<string, unknown> {
  const { latencyMs, proposalBytes, responseBytes } = report;
  const sizes = ({ last, min, max }: typeof proposalBytes) => ({
    last_buffer_size: last,
    min_buffer_size: min,
    max_buffer_size: max,
  });
  return {
    version: fullVersion(report),
    read_only: report.mode === 'read-only',
    server_stats: {
      packets_sent: report.sent,
      packets_received: report.received,
      auth_failed_count:
        report.metrics.find(({ name }) => name === 'auth_failed_count')?.value ?? 0,
      client_response_stats: sizes(responseBytes),
      min_latency: latencyMs.min,
      avg_latency: latencyMs.avg,
      max_latency: latencyMs.max,
      outstanding_requests: report.outstanding,
      server_state: report.mode,
      num_alive_client_connections: report.connectionCount,
      last_processed_zxid: report.zxid,
      log_dir_size: report.logBytes,
      data_dir_size: report.dataBytes,
      uptime: report.uptimeMs,
    },
    client_response: sizes(responseBytes),
    ...(report.mode === 'leader' && { proposal_stats: sizes(proposalBytes) }),
    node_count: report.nodeCount,
  };
}

/** Converts a key such as `clientPort` to `client_port`. */
function toSnakeCase([key, value]: [string, number | string]): [string, number | string] {
  return [key.replace(/[A-Z]/g, (upper) => `_${upper.toLowerCase()}`), value];
}

type Groups = Iterable<readonly [key: unknown, values: Iterable<unknown>]>;

function lazyGroups(groups: Groups): LazyJson {
  return lazyObject(mapLazily(groups, ([key, values]) => [key, lazyArray(values)] as const));
}

function lazyCount(counting: Generator<string, number>): LazyJson {
  return new LazyJson(function* () {
    yield String(yield* counting);
  });
}

function listSessions(report: ServerReport, select: (sessions: SessionGroups) => Groups): LazyJson {
  return new LazyJson(function* (indent) {
    yield* lazyGroups(select(yield* groupSessions(report))).format(indent);
  });
}

function bySecurity(
  connections: Iterable<ConnectionReport>,
  body: (connection: ConnectionReport) => AdminBody,
) {
  const list = (isSecure: boolean) =>
    lazyArray(
      mapLazily(
        filterLazily(connections, (each) => each.isSecure === isSecure),
        body,
      ),
    );
  return { connections: list(false), secure_connections: list(true) };
}

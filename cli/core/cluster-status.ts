/**
 * Reads the cluster's status: state and metrics from the leading master, and the list of masters
 * from the znode tree.
 */

import type { ClusterState, Metrics } from '#protocol/cluster/cluster-api.ts';
import { assessHealth, type CoordReport, type Health } from '#protocol/cluster/health.ts';
import { isOlderMinorRelease } from '#protocol/core/cluster-version.ts';
import { ignoreFailure } from '#protocol/core/errors.ts';
import type { ServiceSummary } from '#protocol/services/service-views.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Connection, RequestOptions } from '#runtime/nats/client-connection.ts';
import { queryCoords } from '#supervisor/coords/members.ts';
import type { ProcessRelease } from '#supervisor/upgrade/upgrade.ts';
import { decodeReplyData } from '../format/reply-bytes.ts';

/** A master, as described by the MasterInfo in its election znode. */
export interface MasterEntry {
  readonly znode: string;
  readonly id: string;
  readonly hostname: string;
  readonly port: number;
  /** The master's mesozoo version. */
  readonly version: string | undefined;
  readonly requiresTls?: boolean | undefined;
  readonly isLeader: boolean;
}
/** The fields of the znode that are read here. Its `version` is the Mesos version that the master imitates. */
interface MasterInfo extends Pick<MasterEntry, 'id' | 'hostname' | 'port'> {
  readonly mesozoo_version?: string;
  readonly mesozoo_tls?: boolean;
}

export interface Status {
  readonly state: ClusterState | undefined;
  readonly metrics: Metrics | undefined;
  readonly masters: readonly MasterEntry[];
  /** Whether a coord answered the request for the list of masters. */
  readonly coordsRespond: boolean;
}

/**
 * Reads what is available, also while the coords have no quorum or no master leads. Parts that get
 * no answer are undefined or empty.
 */
export async function readStatus(connection: Connection, options: RequestOptions): Promise<Status> {
  const [state, metrics, masters] = await Promise.all([
    connection.call('cluster.state', {}, options).catch(ignoreFailure),
    connection.call('metrics.get', {}, options).catch(ignoreFailure),
    readMasters(connection, options).catch(ignoreFailure),
  ]);
  return { state, metrics, masters: masters ?? [], coordsRespond: masters !== undefined };
}

export interface AssessedStatus extends Status {
  /** The coords that have replied. */
  readonly coords: readonly CoordReport[];
  readonly health: Health;
  readonly services?: readonly ServiceSummary[] | undefined;
}

/** Reads the status and assesses it. Waits about `timeoutMs` for a part that does not respond. */
export async function readHealth(
  connection: Connection,
  timeoutMs: number,
): Promise<AssessedStatus> {
  const options = { retryTimeoutMs: timeoutMs, deadlineMs: timeoutMs };
  const [status, coords, listing] = await Promise.all([
    readStatus(connection, options),
    queryCoords(connection, timeoutMs),
    connection.call('service.list', {}, options).catch(ignoreFailure),
  ]);
  // NATS spreads reads over all connected coords, including one that is frozen and never answers.
  // So our read can time out although there is a quorum, and a serving leader counts as proof too.
  const hasQuorum =
    status.coordsRespond || coords.some(({ role, isServing }) => role === 'leading' && isServing);
  const electedHost = status.masters.find(({ isLeader }) => isLeader)?.hostname;
  const services = listing?.services;
  const health = assessHealth({ ...status, coords, hasQuorum, electedHost });
  return { ...status, coords, health, services };
}

/** Lists the masters in election order, the leader first. */
export async function readMasters(
  connection: Connection,
  options: RequestOptions,
): Promise<MasterEntry[]> {
  const { children } = await connection.call(
    'znode.children',
    { path: treePaths.masters },
    options,
  );
  const candidates = children.filter((name) => name.startsWith(treePaths.masterPrefix)).sort();
  const masters = await Promise.all(
    candidates.map(async (name): Promise<MasterEntry | undefined> => {
      const znode = `${treePaths.masters}/${name}`;
      const reply = await connection
        .call('znode.get', { path: znode }, options)
        .catch(ignoreFailure);
      // The master's session has ended since the listing, which deletes its znode, or the read has
      // got no answer.
      if (reply === undefined) return undefined;
      const info = JSON.parse(Buffer.from(decodeReplyData(reply)).toString('utf8')) as MasterInfo;
      const { id, hostname, port, mesozoo_version: version, mesozoo_tls: requiresTls } = info;
      return { znode, id, hostname, port, version, requiresTls, isLeader: name === candidates[0] };
    }),
  );
  return masters.filter((master) => master !== undefined);
}

type Processes = Pick<AssessedStatus, 'masters' | 'coords' | 'state'>;

/** Leaves out unreachable agents, which may have been upgraded or retired meanwhile. */
export function listProcessReleases({ masters, coords, state }: Processes): ProcessRelease[] {
  const agents = state?.agents.filter((agent) => agent.state !== 'unreachable') ?? [];
  return [
    ...coords.map(({ id, version }) => ({ name: `coord ${id}`, version })),
    ...masters.map(({ id, version }) => ({ name: `master ${id}`, version })),
    ...agents.map(({ agentId, version }) => ({ name: `agent ${agentId}`, version })),
  ];
}

/** Returns undefined unless a process runs a later minor release than the cluster version. */
export function describePendingFinalization(processes: Processes): string | undefined {
  const clusterVersion = processes.state?.clusterVersion;
  // No master has answered.
  if (clusterVersion === undefined) return undefined;
  const isLater = ({ version = '' }: ProcessRelease) =>
    isOlderMinorRelease(clusterVersion, version);
  if (!listProcessReleases(processes).some(isLater)) return undefined;
  return `the upgrade is not finalized, so the cluster version is still ${clusterVersion} and features with new formats are refused: once every host is upgraded, run "mesozoo upgrade finalize"`;
}

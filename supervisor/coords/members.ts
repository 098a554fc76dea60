/** Lists the coords by combining `/zookeeper/config` with the leading master's view of them. */

import { CoordStatusCollector } from '#actors/shared/coord-status.ts';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { type CoordReport, findQuorumProblems } from '#protocol/cluster/health.ts';
import { ignoreFailure } from '#protocol/core/errors.ts';
import { GUESSED_SERVER_PREFIX } from '#protocol/znodes/operations.ts';
import { CONFIG_PATH } from '#protocol/znodes/paths.ts';
import type { ZnodeReplies } from '#protocol/znodes/znode-api.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** One `server.N` line of the configuration. */
export interface ConfiguredCoord {
  readonly number: number;
  readonly votes: boolean;
  /** The host name that the other members use for it. */
  readonly host: string;
  /** The `HOST:PORT` for ZooKeeper clients, if it is published. */
  readonly clients: string | undefined;
}

export interface CoordStatus {
  readonly number: number;
  /**
   * `leading`, `following` or `observer`; `no vote` for a running coord that is not a member; `no
   * answer` for a silent member.
   */
  readonly role: string;
  readonly clients?: string;
  readonly slot?: number;
  /** The number of slots behind the most advanced coord. */
  readonly lag?: number;
}

const SERVER_LINE = /^server\.(\d+)=(.+):\d+:\d+:(participant|observer)(?:;(.+))?$/gm;

/**
 * The quorum and election ports that coords report without a zoo.cfg. They are unused, but
 * ZooKeeper clients expect them.
 */
const PEER_PORTS = '2888:3888';

/** `clients` is `HOST:PORT`. No operator wrote it, so it is not published. */
export function formatServerLine(
  coord: number,
  role: string,
  host: string,
  clients: string,
): string {
  return `${GUESSED_SERVER_PREFIX}server.${coord}=${host}:${PEER_PORTS}:${role};${clients}`;
}

/** The result is empty until all members have announced their addresses. */
export function parseConfiguration(text: string): ConfiguredCoord[] {
  return [...text.matchAll(SERVER_LINE)].map(([, number, host = '', role, clients]) => ({
    number: Number(number),
    votes: role === 'participant',
    host,
    clients,
  }));
}

export function decodeConfiguration(reply: ZnodeReplies['get']): ConfiguredCoord[] {
  return parseConfiguration(Buffer.from(reply.data ?? '').toString('utf8'));
}

export async function fetchConfiguration(connection: Connection): Promise<ConfiguredCoord[]> {
  const reply = await connection.call('znode.get', { path: CONFIG_PATH });
  return decodeConfiguration(reply);
}

const QUERY_MS = 1_000;
const QUERY_PAUSE_MS = 200;

/**
 * Asks the coords themselves, which needs neither a quorum nor a master. Asks again for about
 * `timeoutMs` while one is missing or does not serve, because it may be starting or busy.
 */
export async function queryCoords(
  { ports, subjects }: Pick<Connection, 'ports' | 'subjects'>,
  timeoutMs: number,
): Promise<readonly CoordReport[]> {
  const { clock } = ports;
  const collector = new CoordStatusCollector(
    { ...ports, subjects, gatherMs: QUERY_MS, endsEarly: true },
    'client',
  );
  const untilMs = clock.monotonicMs() + timeoutMs;
  const latest = new Map<number, CoordReport>();
  try {
    for (;;) {
      const replies = await new Promise<readonly CoordReport[]>((done) => collector.query(done));
      for (const reply of replies) latest.set(reply.id, reply);
      const coords = [...latest.values()].sort((a, b) => a.id - b.id);
      const isWell = coords.length > 0 && findQuorumProblems(coords, true).length === 0;
      if (isWell || clock.monotonicMs() >= untilMs) return coords;
      await new Promise<void>((done) => clock.after(QUERY_PAUSE_MS, done));
    }
  } finally {
    collector.end();
  }
}

/** Roles and slots are omitted while no master is the leader. */
export async function fetchCoordStatuses(
  connection: Connection,
  timeoutMs: number,
): Promise<{ readonly coords: readonly CoordStatus[]; readonly hasLeadingMaster: boolean }> {
  const [configured, state] = await Promise.all([
    fetchConfiguration(connection),
    connection
      .call('cluster.state', {}, { retryTimeoutMs: timeoutMs, deadlineMs: timeoutMs })
      .catch(ignoreFailure),
  ]);
  return {
    coords: mergeCoordStatuses(configured, state?.coords),
    hasLeadingMaster: state !== undefined,
  };
}

export function mergeCoordStatuses(
  configured: readonly ConfiguredCoord[],
  reported: ClusterState['coords'] | undefined,
): CoordStatus[] {
  const highestSlot = Math.max(0, ...(reported ?? []).map(({ decidedUpTo }) => decidedUpTo));
  const numbers = new Set([...configured, ...toNumbers(reported)].map(({ number }) => number));
  return [...numbers]
    .sort((one, other) => one - other)
    .map((number) => {
      const line = configured.find((each) => each.number === number);
      const view = reported?.find(({ id }) => id === number);
      const clients = line?.clients ?? view?.clientAddress;
      const isMember = configured.length === 0 || line !== undefined;
      const missingRole = reported === undefined ? 'unknown' : 'no answer';
      const reportedRole = line?.votes === false ? 'observer' : isMember ? view?.role : 'no vote';
      return {
        number,
        role: view === undefined ? missingRole : (reportedRole ?? missingRole),
        ...(clients !== undefined && { clients }),
        ...(view !== undefined && {
          slot: view.decidedUpTo,
          lag: highestSlot - view.decidedUpTo,
        }),
      };
    });
}

function toNumbers(reported: ClusterState['coords'] | undefined): { readonly number: number }[] {
  return (reported ?? []).map(({ id }) => ({ number: id }));
}

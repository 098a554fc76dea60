/**
 * Adds and removes coords: reconfigures the quorum and, if a supervisor runs on this host, has it
 * start or stop the process.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { waitUntil } from '../core/wait.ts';
import {
  isRunning,
  type LocalCluster,
  lockCoords,
  withJoinCompleted,
  withJoiningCoord,
  withoutCoord,
} from './local.ts';
import { type ConfiguredCoord, fetchConfiguration, formatServerLine } from './members.ts';
import { reconfigure } from './reconfigure.ts';
import { recordCoordRemoval } from './removed.ts';

export type ConfiguredRole = 'participant' | 'observer';

export interface MembershipChange {
  readonly coord: number;
  readonly members: readonly number[];
}

/** Time for a new coord to start and catch up. */
const JOIN_MS = 60_000;
/** Time to wait out a concurrent reconfiguration or an election. */
const LEAVE_MS = 15_000;
const STOPPED_MS = 20_000;
const POLL_MS = 50;
const LOOPBACK = '127.0.0.1';

/**
 * Starts a coord on this host and makes it a member. After an interruption, calling it again
 * resumes with the same coord.
 */
export async function addLocalCoord(
  connection: Connection,
  { data, clientPort }: LocalCluster,
  role: ConfiguredRole,
  reportProgress: (text: string) => void,
): Promise<MembershipChange> {
  const unlock = await lockCoords(data);
  try {
    const previous = data.readCoords();
    const record = withJoiningCoord(previous);
    const coord = record.joining;
    const line = buildServerLine(
      coord,
      role,
      clientPort(coord),
      await fetchConfiguration(connection),
    );
    data.recordCoords(record);
    reportProgress(`starting coord ${coord} and waiting for it to catch up …`);
    try {
      const members = await addMember(connection, line);
      data.recordCoords(withJoinCompleted(record));
      return { coord, members: listNumbers(members) };
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      // After a resumable error, the coord may be a member already or may only need more time to
      // catch up. It then stays in the record, so that a repeated command continues with it.
      if (!isResumable(error)) {
        // The coord never became a member, so the record is rolled back.
        data.recordCoords(withoutCoord(previous, coord));
        throw error;
      }
      throw new MesozooError(
        error.code,
        `coord ${coord} is not a member yet: ${error.message}; see ${data.logPath(`coord-${coord}`)}. ` +
          'Repeat the command to resume',
        { cause: error },
      );
    }
  } finally {
    unlock();
  }
}

/** Makes a coord that is already running a member. Starts no process. */
export async function addServer(connection: Connection, line: string): Promise<MembershipChange> {
  const match = /^\s*server\.(\d+)\s*=/.exec(line);
  if (match === null)
    throw new MesozooError(
      'BAD_ARGUMENT',
      '--server: expected server.N=HOST:PORT:PORT;HOST:PORT, for example "server.4=coord-4:2888:3888;coord-4:2181"',
    );
  const members = await addMember(connection, line);
  return { coord: Number(match[1]), members: listNumbers(members) };
}

/**
 * Reconfigures the quorum to include `line`, which is in ZooKeeper's `server.N=…` syntax.
 * Idempotent.
 */
export function addMember(connection: Connection, line: string): Promise<ConfiguredCoord[]> {
  const deadlineMs = connection.ports.clock.monotonicMs() + JOIN_MS;
  const retryableCodes = ['NEW_CONFIG_NO_QUORUM', 'RECONFIG_IN_PROGRESS'] as const;
  return reconfigure(connection, { joining: line }, { deadlineMs, retryableCodes });
}

function isResumable({ definite, code }: MesozooError): boolean {
  return !definite || code === 'NEW_CONFIG_NO_QUORUM' || code === 'RECONFIG_IN_PROGRESS';
}

/**
 * Removes a coord from the quorum and, if it is local, stops it. After an interruption, calling it
 * again resumes.
 */
export async function removeCoord(
  connection: Connection,
  coord: number,
  local: LocalCluster | undefined,
): Promise<MembershipChange> {
  const unlock = local === undefined ? undefined : await lockCoords(local.data);
  try {
    const isLocal = local?.data.readCoords().present.includes(coord) === true;
    const members = await removeMember(connection, coord, isLocal);
    if (local !== undefined && isLocal) {
      recordCoordRemoval(local.data, coord);
      await waitUntilStopped(local, coord);
    }
    return { coord, members };
  } finally {
    unlock?.();
  }
}

/**
 * Reconfigures the quorum to exclude a coord. With `allowMissing`, a coord that is not a member is
 * not an error.
 */
export async function removeMember(
  connection: Connection,
  coord: number,
  allowMissing: boolean,
): Promise<readonly number[]> {
  const configured = await fetchConfiguration(connection);
  const known = listNumbers(configured);
  // The list is empty until all members have announced their addresses, and then proves nothing.
  if (known.length > 0 && !known.includes(coord)) {
    // The coord was removed earlier or never joined, so only its process remains.
    if (allowMissing) return known;
    throw new MesozooError(
      'BAD_REQUEST',
      `there is no coord ${coord}: the members are ${known.join(', ')}`,
    );
  }
  if (
    configured.filter(({ votes }) => votes).every(({ number }) => number === coord) &&
    known.length > 0
  )
    throw new MesozooError(
      'BAD_REQUEST',
      `cannot remove coord ${coord}: it is the last voting member`,
    );
  const deadlineMs = connection.ports.clock.monotonicMs() + LEAVE_MS;
  try {
    const retry = { deadlineMs, retryableCodes: ['RECONFIG_IN_PROGRESS'] as const };
    return listNumbers(await reconfigure(connection, { leaving: String(coord) }, retry));
  } catch (error) {
    if (!(error instanceof MesozooError) || error.code !== 'NEW_CONFIG_NO_QUORUM') throw error;
    throw new MesozooError(
      error.code,
      `without coord ${coord} no majority of the members would be connected: ` +
        'start the other coords, or add one, before removing it',
      { cause: error },
    );
  }
}

async function waitUntilStopped({ data }: LocalCluster, coord: number): Promise<void> {
  if (await waitUntil(() => !isRunning(data, coord), { timeoutMs: STOPPED_MS, pollMs: POLL_MS }))
    return;
  throw new MesozooError(
    'TIMEOUT',
    `coord ${coord} is no longer a member, but its process has not exited yet`,
  );
}

/** Builds the new coord's `server.N` line with the host names that the other members use. */
function buildServerLine(
  coord: number,
  role: ConfiguredRole,
  port: number,
  others: readonly ConfiguredCoord[],
): string {
  // `others` is empty until all members have announced their addresses.
  const [other] = others;
  const host = other?.host ?? LOOPBACK;
  const clientHost = other?.clients?.replace(/:\d+$/, '') ?? host;
  return formatServerLine(coord, role, host, `${clientHost}:${port}`);
}

function listNumbers(members: readonly ConfiguredCoord[]): number[] {
  return members.map(({ number }) => number);
}

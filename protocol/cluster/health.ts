/**
 * Assesses a cluster's health: the leader's list of problems, and what the caller sees of the
 * coords and the election, which no leader can report when it matters
 * (docs/design/masters.md#health).
 */

import { pluralize } from '../core/format.ts';
import { type HostReports, listHostProblems } from './agent-problems.ts';
import type { ClusterState } from './cluster-api.ts';
import {
  compareSeverity,
  getProblemKey,
  isMuted,
  isServerProblem,
  type Problem,
  type ProblemCode,
  type ProblemText,
  type Severity,
} from './problems.ts';

/** `degraded`: requests are served, but something has failed. `unavailable`: they are not. */
export type HealthStatus = 'healthy' | 'degraded' | 'unavailable';

/** A problem in `status --json` and in the response of `/health`. */
export interface HealthProblem extends Problem {
  /** The same as `severity`. */
  readonly status: Severity;
  /** The name of the host that is down. */
  readonly host?: string;
}

export interface Health {
  /** That of the worst problem that is not muted. A warning leaves the cluster healthy. */
  readonly status: HealthStatus;
  readonly problems: readonly HealthProblem[];
}

/** A coord's reply to `mz.quorum.state`. */
export interface CoordReport {
  readonly id: number;
  /** The state of machines/quorum/coordinator.ts. */
  readonly role: string;
  readonly ballot: number;
  readonly decidedUpTo: number;
  readonly zxid: number;
  readonly isServing: boolean;
  /** The voting members, as far as this coord knows. Empty on a new disk. */
  readonly members: readonly number[];
  readonly observers: readonly number[];
  /** `HOST:PORT` for ZooKeeper clients, even if `/zookeeper/config` does not publish it. */
  readonly clientAddress?: string | undefined;
  readonly version?: string | undefined;
  /** Whether its ZooKeeper port refuses clients without a login. */
  readonly requiresLogin?: boolean | undefined;
  /** Set if the clients' znodes, or the sessions, are near their limit. */
  readonly dataWarning?: ProblemText | undefined;
  readonly sessionWarning?: ProblemText | undefined;
}

export interface HealthInput {
  /** The coords that have replied. */
  readonly coords: readonly CoordReport[];
  /** Whether the quorum has just served the caller. */
  readonly hasQuorum: boolean;
  /** The host of the master that is first in the election, if the caller has read that. */
  readonly electedHost?: string | undefined;
  /** The leading master's state; undefined if none responds. */
  readonly state: Pick<ClusterState, 'problems'> | undefined;
}

export const ROLES_WITHOUT_VOTE = ['recovering', 'catchingUp', 'observing'];
const COORD_CODES: readonly ProblemCode[] = ['COORD_FAILED', 'COORD_WARNING'];

export function assessHealth(input: HealthInput): Health {
  const { coords, hasQuorum, state } = input;
  const listed = state?.problems ?? [];
  // The leader asks the coords only every few seconds. A script that restarts them one at a time
  // needs the present state, so the replies that we have just received replace the leader's.
  const ofCoords = listCoordProblems(coords, hasQuorum).map((problem) => ({
    ...listed.find((one) => getProblemKey(one) === getProblemKey(problem)),
    ...problem,
  }));
  const problems = [
    ...ofCoords,
    ...(hasQuorum && state === undefined ? [describeMissingLeader(input)] : []),
    ...listed.filter(({ code }) => !COORD_CODES.includes(code)),
  ].sort(compareSeverity);
  const worst = problems.find((one) => !isMuted(one))?.severity ?? 'warning';
  return {
    status: worst === 'warning' ? 'healthy' : worst,
    problems: problems.map(toHealthProblem),
  };
}

/** Returns, for example, `healthy, with 2 warnings and 1 muted problem`. */
export function formatHealth({ status, problems }: Health): string {
  const warnings = problems.filter((one) => one.severity === 'warning' && !isMuted(one));
  const parts = Object.entries({ warning: warnings, 'muted problem': problems.filter(isMuted) })
    .filter(([, { length }]) => length > 0)
    .map(([noun, { length }]) => pluralize(length, noun));
  return parts.length === 0 ? status : `${status}, with ${parts.join(' and ')}`;
}

/**
 * Returns a problem that makes it unsafe to restart a host, even if it is muted. A fault of a host
 * or service does not, and the upgrade or rollback may be its cure. Nor does a copy that was
 * refused, or anything that a user can cause.
 */
export function findUpgradeObstacle(
  coords: readonly CoordReport[],
  state: (HostReports & Pick<ClusterState, 'problems'>) | undefined,
): HealthProblem | undefined {
  // Of the agents, only those count that the leader still waits for. Its list also has the hosts
  // that have been down for longer, which the upgrade itself names.
  const servers = state && {
    problems: [
      ...listHostProblems({ agents: state.agents }),
      ...state.problems.filter(isServerProblem),
    ],
  };
  return assessHealth({ coords, hasQuorum: true, state: servers }).problems.find(
    ({ code }) => code !== 'AGENT_FAULT' && code !== 'COORD_WARNING',
  );
}

function toHealthProblem(problem: Problem): HealthProblem {
  const host = problem.code === 'AGENT_UNREACHABLE' && problem.object.split('/')[1];
  return { ...problem, status: problem.severity, ...(host && { host }) };
}

function describeMissingLeader({ coords, electedHost }: HealthInput): Problem {
  const about = { code: 'NO_MASTER', severity: 'unavailable', object: 'masters' } as const;
  // A master is elected but does not answer us, and neither does some coord. That suggests a
  // failed host or route, and not a missing master.
  if (electedHost !== undefined && listSilentCoords(coords).length > 0) {
    const message = `the leading master on ${electedHost} does not respond: that host is down, or this NATS server has no route to it`;
    return { ...about, message, remedy: 'run "mesozoo status" on another host' };
  }
  const message = 'the coords respond, but there is no leading master';
  return { ...about, message, remedy: 'start one, or see its log' };
}

/** All coords have the same tree and sessions, so one warning of each kind is enough. */
export function listCoordProblems(coords: readonly CoordReport[], hasQuorum: boolean): Problem[] {
  const problems = findQuorumProblems(coords, hasQuorum);
  const warn = (object: string, text: ProblemText | undefined) => {
    if (text) problems.push({ ...text, code: 'COORD_WARNING', severity: 'degraded', object });
  };
  warn('table/znodes', coords.find(({ dataWarning }) => dataWarning)?.dataWarning);
  warn('table/sessions', coords.find(({ sessionWarning }) => sessionWarning)?.sessionWarning);
  const open = coords.filter(({ requiresLogin }) => !requiresLogin).map(({ id }) => id);
  if (open.length > 0 && open.length < coords.length)
    warn('coords', {
      message: `ZooKeeper clients need a login, except at coord ${open.join(', ')}`,
      remedy: 'upgrade its host, or see its log',
    });
  return problems;
}

/** Returns at most one problem, which names every coord that has failed. */
export function findQuorumProblems(coords: readonly CoordReport[], hasQuorum: boolean): Problem[] {
  const { members, observers } = findMembership(coords);
  const failures = listSilentCoords(coords).map((id) => `coord ${id} does not answer`);
  let votes = 0;
  for (const { id, role, isServing } of coords) {
    const isMember = members.includes(id);
    if (isMember && ROLES_WITHOUT_VOTE.includes(role))
      failures.push(`coord ${id} has no vote (its disk is new or damaged)`);
    else if (hasQuorum && !isServing && (isMember || observers.includes(id)))
      failures.push(`coord ${id} does not serve clients`);
    else if (isMember) votes += 1;
  }
  const majority = Math.floor(members.length / 2) + 1;
  if (hasQuorum) {
    if (failures.length === 0) return [];
    const margin = votes > majority ? `${votes - majority} more` : 'no further coord';
    const message = `${failures.join(', ')}: ${margin} may fail`;
    const remedy = 'find its host with "mesozoo host ls", and run "mesozoo doctor" there';
    return [{ code: 'COORD_FAILED', severity: 'degraded', object: 'coords', message, remedy }];
  }
  const noQuorum = (cause: string, remedy: string): Problem[] => {
    const message = `the coords have no quorum: ${cause}`;
    return [{ code: 'NO_QUORUM', severity: 'unavailable', object: 'coords', message, remedy }];
  };
  if (coords.length === 0) return noQuorum('none responds', 'start them, or see their logs');
  // No coord that has replied knows a configuration.
  if (members.length === 0)
    return noQuorum(
      'those that respond have empty disks',
      'start the others; if all data are lost, see "mesozoo backup restore --help"',
    );
  if (votes >= majority)
    return noQuorum('a majority responds, but does not serve yet', 'if this lasts, see their logs');
  return noQuorum(
    `${failures.join(', ')}; that leaves ${votes} of ${members.length} votes, and ${majority} are needed`,
    'bring them back with their data; if those are lost for good, stop the cluster and run "mesozoo recover"',
  );
}

/** Lists the members and observers that have not replied. */
export function listSilentCoords(coords: readonly CoordReport[]): number[] {
  const { members, observers } = findMembership(coords);
  return [...members, ...observers].filter((id) => !coords.some((coord) => coord.id === id));
}

/** The most advanced coord knows best: another may have missed a reconfiguration. */
export function findMembership(
  coords: readonly CoordReport[],
): Pick<CoordReport, 'members' | 'observers'> {
  const informed = coords.filter(({ members }) => members.length > 0);
  return (
    informed.sort((a, b) => b.decidedUpTo - a.decidedUpTo)[0] ?? { members: [], observers: [] }
  );
}

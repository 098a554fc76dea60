/** Assesses a cluster's health from what its processes report (decision 76). */
import type { AgentView } from './cluster-api.ts';

/** `degraded`: requests are served, but something has failed. `unavailable`: they are not. */
export type HealthStatus = 'healthy' | 'degraded' | 'unavailable';

export interface Problem {
  readonly status: Exclude<HealthStatus, 'healthy'>;
  readonly code:
    | 'NO_QUORUM'
    | 'NO_MASTER'
    | 'COORD_FAILED'
    | 'AGENT_UNREACHABLE'
    | 'MASTER_WARNING';
  /** Names the cause and the next step. May contain host names, which agents choose. */
  readonly message: string;
}

export interface Health {
  /** That of the worst problem. */
  readonly status: HealthStatus;
  readonly problems: readonly Problem[];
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
}

export interface HealthInput {
  /** The coords that have replied. */
  readonly coords: readonly CoordReport[];
  /** Whether the quorum has just served the caller. */
  readonly hasQuorum: boolean;
  /** The host of the master that is first in the election, if the caller has read that. */
  readonly electedHost?: string | undefined;
  /** The leading master's state; undefined if none responds. */
  readonly state:
    | {
        readonly agents: readonly Pick<AgentView, 'hostname' | 'state' | 'drain'>[];
        readonly warnings?: readonly string[];
      }
    | undefined;
}

const ROLES_WITHOUT_VOTE = ['recovering', 'catchingUp', 'observing'];
const LISTED_HOSTS_MAX = 5;

export function assessHealth({ coords, hasQuorum, electedHost, state }: HealthInput): Health {
  const problems = findQuorumProblems(coords, hasQuorum);
  if (hasQuorum && state === undefined)
    problems.push({
      status: 'unavailable',
      code: 'NO_MASTER',
      message:
        electedHost !== undefined && listSilentCoords(coords).length > 0
          ? `the leading master on ${electedHost} does not respond: that host is down, or this NATS server has no route to it. Run "mesozoo status" on another host`
          : 'the coords respond, but there is no leading master: start one, or see its log',
    });
  // An operator drains an agent in order to stop it.
  const lost = state?.agents.filter((agent) => agent.state === 'unreachable' && !agent.drain) ?? [];
  if (lost.length > 0) {
    const hosts = [...new Set(lost.map(({ hostname }) => hostname))];
    if (hosts.length > LISTED_HOSTS_MAX) hosts.splice(LISTED_HOSTS_MAX, hosts.length, '…');
    problems.push({
      status: 'degraded',
      code: 'AGENT_UNREACHABLE',
      message: `${lost.length} ${lost.length === 1 ? 'agent is' : 'agents are'} unreachable, on ${hosts.join(', ')}: see "mesozoo agent ls"`,
    });
  }
  for (const message of state?.warnings ?? [])
    problems.push({ status: 'degraded', code: 'MASTER_WARNING', message });
  const worst = problems.find(({ status }) => status === 'unavailable') ?? problems[0];
  return { status: worst?.status ?? 'healthy', problems };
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
    return [{ status: 'degraded', code: 'COORD_FAILED', message }];
  }
  const noQuorum = (cause: string): Problem[] => [
    { status: 'unavailable', code: 'NO_QUORUM', message: `the coords have no quorum: ${cause}` },
  ];
  if (coords.length === 0) return noQuorum('none responds. Start them, or see their logs');
  if (members.length === 0)
    return noQuorum(
      'those that respond have empty disks. Start the others; if all data are lost, see "mesozoo backup restore --help"',
    );
  if (votes >= majority)
    return noQuorum('a majority responds, but does not serve yet. If this lasts, see their logs');
  return noQuorum(
    `${failures.join(', ')}; that leaves ${votes} of ${members.length} votes, and ${majority} are needed. ` +
      'Bring them back with their data; if those are lost for good, stop the cluster and run "mesozoo recover"',
  );
}

/** Lists the members and observers that have not replied. */
export function listSilentCoords(coords: readonly CoordReport[]): number[] {
  const { members, observers } = findMembership(coords);
  return [...members, ...observers].filter((id) => !coords.some((coord) => coord.id === id));
}

/** The most advanced coord knows best: another may have missed a reconfiguration. */
function findMembership(
  coords: readonly CoordReport[],
): Pick<CoordReport, 'members' | 'observers'> {
  const informed = coords.filter(({ members }) => members.length > 0);
  return (
    informed.sort((a, b) => b.decidedUpTo - a.decidedUpTo)[0] ?? { members: [], observers: [] }
  );
}

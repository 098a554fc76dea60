/** Assesses a cluster's health from what its processes report (decision 76). */

import type { AgentView } from './cluster-api.ts';
import type { HostView } from './host-api.ts';

/** `degraded`: requests are served, but something has failed. `unavailable`: they are not. */
export type HealthStatus = 'healthy' | 'degraded' | 'unavailable';

export interface Problem {
  readonly status: Exclude<HealthStatus, 'healthy'>;
  readonly code:
    | 'NO_QUORUM'
    | 'NO_MASTER'
    | 'COORD_FAILED'
    | 'COORD_WARNING'
    | 'AGENT_UNREACHABLE'
    | 'AGENT_FAULT'
    | 'SERVICE_DEGRADED'
    | 'TASK_HELD'
    | 'MASTER_WARNING';
  /** Names the cause and the next step. May contain host names, which agents choose. */
  readonly message: string;
  /** The name of the host that is down. */
  readonly host?: string;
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
  /** Whether its ZooKeeper port refuses clients without a login. Release 1.3 cannot. */
  readonly requiresLogin?: boolean | undefined;
  /** Set if the clients' znodes, or the sessions, are near their limit. */
  readonly dataWarning?: string | undefined;
  readonly sessionWarning?: string | undefined;
}

type AgentProblems = Pick<AgentView, 'fault' | 'launchProblems'>;
type AgentReport = AgentProblems & Pick<AgentView, 'agentId' | 'hostname' | 'state' | 'drain'>;

interface ServiceReport {
  readonly name: string;
  /** The state of machines/services/service.ts. */
  readonly state: string;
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
        readonly agents: readonly AgentReport[];
        readonly hosts?: readonly Pick<HostView, 'name' | 'agents' | 'outage'>[];
        readonly warnings?: readonly string[];
        readonly copyWarnings?: readonly string[];
        readonly holdWarnings?: readonly string[];
      }
    | undefined;
  readonly services?: readonly ServiceReport[] | undefined;
}

const ROLES_WITHOUT_VOTE = ['recovering', 'catchingUp', 'observing'];
const LISTED_HOSTS_MAX = 5;
const SERVICE_FAILURES: Readonly<Record<string, string>> = {
  degraded: 'is degraded',
  crashLoop: 'is in a crash loop',
  failed: 'has failed',
};

export function assessHealth(input: HealthInput): Health {
  const { coords, hasQuorum, electedHost, state, services = [] } = input;
  const problems = findQuorumProblems(coords, hasQuorum);
  if (hasQuorum && state === undefined)
    problems.push({
      status: 'unavailable',
      code: 'NO_MASTER',
      message:
        // A master is elected but does not answer us, and neither does some coord. That suggests a
        // failed host or route, and not a missing master.
        electedHost !== undefined && listSilentCoords(coords).length > 0
          ? `the leading master on ${electedHost} does not respond: that host is down, or this NATS server has no route to it. Run "mesozoo status" on another host`
          : 'the coords respond, but there is no leading master: start one, or see its log',
    });
  for (const message of listCoordWarnings(coords)) problems.push(degrade('COORD_WARNING', message));
  if (state !== undefined) problems.push(...findHostProblems(state));
  for (const message of [...(state?.warnings ?? []), ...(state?.copyWarnings ?? [])])
    problems.push(degrade('MASTER_WARNING', message));
  for (const message of state?.holdWarnings ?? []) problems.push(degrade('TASK_HELD', message));
  problems.push(...services.flatMap(findServiceProblem));
  const worst = problems.find(({ status }) => status === 'unavailable') ?? problems[0];
  return { status: worst?.status ?? 'healthy', problems };
}

/**
 * Returns a problem that makes it unsafe to restart a host. A fault of a host or service does not,
 * and the upgrade or rollback may be its cure. Nor does a copy that was refused, a held task, or a
 * limit that clients have reached.
 */
export function findUpgradeObstacle(coords: readonly CoordReport[], state: HealthInput['state']) {
  const input = {
    coords,
    hasQuorum: true,
    state: state && { ...state, hosts: [], copyWarnings: [], holdWarnings: [] },
  };
  return assessHealth(input).problems.find(
    ({ code }) => code !== 'AGENT_FAULT' && code !== 'COORD_WARNING',
  );
}

/** Lists what keeps a connected agent from launching some or all tasks. */
export function listAgentProblems({ fault, launchProblems = [] }: AgentProblems): string[] {
  return [...(fault ? [fault.reason] : []), ...launchProblems];
}

/** All coords have the same tree and sessions, so one warning of each kind is enough. */
function listCoordWarnings(coords: readonly CoordReport[]): string[] {
  const open = coords.filter(({ requiresLogin }) => !requiresLogin).map(({ id }) => id);
  const isPartlyOpen = open.length > 0 && open.length < coords.length;
  return [
    coords.find(({ dataWarning }) => dataWarning)?.dataWarning,
    coords.find(({ sessionWarning }) => sessionWarning)?.sessionWarning,
    isPartlyOpen &&
      `ZooKeeper clients need a login, except at coord ${open.join(', ')}: upgrade its host, or see its log`,
  ].filter((warning) => typeof warning === 'string');
}

function* findHostProblems({ agents, hosts = [] }: NonNullable<HealthInput['state']>) {
  for (const { name, outage } of hosts)
    if (outage)
      yield { ...degrade('AGENT_UNREACHABLE', `${outage.summary}: ${outage.remedy}`), host: name };
  const hostNames = new Map(hosts.flatMap((host) => host.agents.map((id) => [id, host.name])));
  // An operator drains an agent in order to stop or repair it.
  const inService = agents.filter(({ drain }) => !drain);
  // The agents of a known host are covered by its outage above. The others were started by hand.
  const lost = inService.filter(
    (one) => one.state === 'unreachable' && !hostNames.has(one.agentId),
  );
  if (lost.length > 0) {
    const names = [...new Set(lost.map(({ hostname }) => hostname))];
    if (names.length > LISTED_HOSTS_MAX) names.splice(LISTED_HOSTS_MAX, names.length, '…');
    yield degrade(
      'AGENT_UNREACHABLE',
      `${lost.length} ${lost.length === 1 ? 'agent is' : 'agents are'} unreachable, on ${names.join(', ')}: see "mesozoo agent ls"`,
    );
  }
  const faults = inService.flatMap((agent) => {
    const host = hostNames.get(agent.agentId) ?? agent.hostname;
    const extent = agent.fault?.scope === 'host' ? 'any' : 'some';
    return listAgentProblems(agent).map(
      (why) => `host ${host} cannot start ${extent} tasks: ${why}`,
    );
  });
  // The agents of one host share its faults.
  for (const message of new Set(faults)) yield degrade('AGENT_FAULT', message);
}

/** A deployment that is under way, or that was rolled back, is no failure of the service. */
function findServiceProblem({ name, state }: ServiceReport): Problem[] {
  const condition = SERVICE_FAILURES[state];
  if (condition === undefined) return [];
  const message = `the service ${name} ${condition}: see "mesozoo service status ${name}"`;
  return [degrade('SERVICE_DEGRADED', message)];
}

function degrade(code: Problem['code'], message: string): Problem {
  return { status: 'degraded', code, message };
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
    return [degrade('COORD_FAILED', message)];
  }
  const noQuorum = (cause: string): Problem[] => [
    { status: 'unavailable', code: 'NO_QUORUM', message: `the coords have no quorum: ${cause}` },
  ];
  if (coords.length === 0) return noQuorum('none responds. Start them, or see their logs');
  // No coord that has replied knows a configuration.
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

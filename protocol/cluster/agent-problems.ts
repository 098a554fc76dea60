/** Derives the problems of hosts and agents. */
import type { AgentView } from './cluster-api.ts';
import type { HostView } from './host-api.ts';
import type { Problem } from './problems.ts';

type AgentProblems = Pick<AgentView, 'fault' | 'launchProblems'>;
type AgentReport = AgentProblems &
  Pick<
    AgentView,
    'agentId' | 'hostname' | 'state' | 'drain' | 'launchProblemsOwner' | 'failedTasks'
  >;

export interface HostReports {
  /** May leave out the agents that are reachable and have no fault. */
  readonly agents: readonly AgentReport[];
  readonly hosts?: readonly Pick<HostView, 'name' | 'agents' | 'outage'>[];
}

/** Lists what keeps a connected agent from launching some or all tasks. */
export function listAgentProblems({ fault, launchProblems = [] }: AgentProblems): string[] {
  return [...(fault ? [fault.reason] : []), ...launchProblems];
}

/** Maps the id of each agent to the name of its host. */
export function mapHostNames({ agents, hosts = [] }: HostReports): Map<string, string> {
  return new Map([
    ...agents.map(({ agentId, hostname }) => [agentId, hostname] as const),
    ...hosts.flatMap((host) => host.agents.map((agentId) => [agentId, host.name] as const)),
  ]);
}

export function* listHostProblems({ agents, hosts = [] }: HostReports): Generator<Problem> {
  const about = (host: string) => ({ severity: 'degraded', object: `host/${host}` }) as const;
  for (const { name, outage } of hosts) {
    if (outage === undefined) continue;
    const { summary: message, remedy, sinceMs } = outage;
    yield { code: 'AGENT_UNREACHABLE', ...about(name), message, remedy, sinceMs };
  }
  const hostNames = mapHostNames({ agents: [], hosts });
  // An operator drains an agent in order to stop or repair it.
  for (const agent of agents.filter(({ drain }) => !drain)) {
    const host = hostNames.get(agent.agentId) ?? agent.hostname;
    // The agents of a known host are covered by its outage above. The others were started by hand.
    if (agent.state === 'unreachable' && !hostNames.has(agent.agentId)) {
      const message = `an agent is unreachable, on ${host}`;
      const remedy = 'find it with "mesozoo agent ls", and start it or check its network';
      yield { code: 'AGENT_UNREACHABLE', ...about(host), message, remedy };
    }
    const extent = agent.fault?.scope === 'host' ? 'any' : 'some';
    // A user can make their own tasks fail, which must not degrade the cluster for everybody.
    const owner = agent.fault ? undefined : agent.launchProblemsOwner;
    const fault = { ...about(host), ...(owner && ({ severity: 'warning', owner } as const)) };
    for (const why of listAgentProblems(agent)) {
      const message = `host ${host} cannot start ${extent} tasks: ${why}`;
      const remedy = 'an operator can repair or drain the host';
      const subjects = { agentId: agent.agentId, tasks: agent.failedTasks };
      const sinceMs = agent.fault?.sinceMs;
      yield { code: 'AGENT_FAULT', ...fault, ...subjects, message, remedy, sinceMs };
    }
  }
}

/** Agents as operators see them. */
import type { Mesos } from '../../../../../protocol/mesos/messages.ts';
import { portsFirst } from '../../../../../protocol/mesos/resource-forms.ts';
import { toMesos, toMesosAttributes } from '../../../../../protocol/resources/entries.ts';
import { AGENT_CAPABILITIES, MESOS_VERSION } from '../../../../shared/http/version.ts';
import type { Agent } from '../../../agents/agents.ts';
import type { Kernel } from '../../../leadership/kernel.ts';
import type { DrainRecord } from '../../../operators/maintenance.ts';
import type { RegisteredAgent } from './snapshot.ts';
import { inBothForms, type Usage } from './usage.ts';

/** Told of an agent that has named none: some clients fail without one. */
export const USUAL_PORT = 5051;

const capabilities = AGENT_CAPABILITIES.map((type) => ({ type }));

export function agentView(
  { operators, reservationKeeper }: Kernel,
  agent: RegisteredAgent,
  { used, offered }: Usage,
): Mesos<'master.Response.GetAgents.Agent'> {
  const drain = operators.maintenance.drainOf(agent.id);
  return {
    agent_info: agentInfoView(agent),
    active: isActive(agent, drain),
    deactivated: drain !== undefined,
    version: MESOS_VERSION,
    pid: pidOf(agent),
    registered_time: timeOf(agent.registeredAtMs),
    reregistered_time: agent.registration > 1 ? timeOf(agent.registeredAtMs) : undefined,
    total_resources: inBothForms(reservationKeeper.totalOf(agent)),
    allocated_resources: used.entries(),
    offered_resources: offered.entries(portsFirst),
    capabilities,
    ...(drain?.untilMs !== undefined && {
      drain_info: drainInfoView(agent, drain),
      estimated_drain_start_time: timeOf(drain.untilMs),
    }),
  };
}

/** Of one that is awaited only the id is known. */
export function agentInfoView({ id, info }: Agent): Mesos<'AgentInfo'> {
  return {
    hostname: info?.hostname ?? '',
    port: info?.port ?? USUAL_PORT,
    resources: info && (toMesos(info.total) as Mesos<'Resource'>[]),
    attributes: info && toMesosAttributes(info.attributes),
    id: { value: id },
    checkpoint: true,
  };
}

export function isActive(agent: RegisteredAgent, drain: DrainRecord | undefined): boolean {
  return (agent.drainingSinceMs ?? drain) === undefined;
}

export function pidOf({ info }: RegisteredAgent): string {
  return `slave(1)@${info.ip ?? info.hostname}:${info.port ?? USUAL_PORT}`;
}

export function timeOf(ms: number): Mesos<'TimeInfo'> {
  return { nanoseconds: Math.round(ms * 1e6) };
}

function drainInfoView(agent: Agent, drain: DrainRecord): Mesos<'DrainInfo'> {
  const { graceSecondsMax: seconds, thenGone = false } = drain;
  const max_grace_period = seconds === undefined ? undefined : timeOf(seconds * 1000);
  return {
    state: agent.attempts.size > 0 ? 'DRAINING' : 'DRAINED',
    config: { max_grace_period, mark_gone: thenGone },
  };
}

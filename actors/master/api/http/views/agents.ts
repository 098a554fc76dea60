/** Agents in the format of the operator API. */

import type { Kernel } from '#actors/master/kernel/kernel.ts';
import type { Agent } from '#actors/master/model/agent.ts';
import { acceptsTasks, type DrainRecord } from '#actors/master/state/maintenance.ts';
import { AGENT_CAPABILITIES, MESOS_VERSION } from '#actors/shared/http/version.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { sortPortsFirst } from '#protocol/mesos/resource-format.ts';
import {
  toMesos,
  toMesosAttributes,
  toRevocableCpus,
} from '#protocol/resources/mesos-resources.ts';
import type { RegisteredAgent } from './snapshot.ts';
import { toBothFormats, type Usage } from './usage.ts';

/** Reported for an agent without an HTTP port, because some clients fail if the port is missing. */
export const DEFAULT_AGENT_PORT = 5051;

const capabilities = AGENT_CAPABILITIES.map((type) => ({ type }));

export function agentView(
  { operators, reservationManager, ledger, clock }: Kernel,
  agent: RegisteredAgent,
  { used, offered }: Usage,
): Mesos<'master.Response.GetAgents.Agent'> {
  const drain = operators.maintenance.getDrain(agent.id);
  return {
    agent_info: agentInfoView(agent),
    active: isActive(agent, drain),
    deactivated: drain !== undefined,
    version: MESOS_VERSION,
    pid: formatAgentPid(agent),
    registered_time: toTimeInfo(agent.registeredAtMs),
    reregistered_time: agent.registrationCount > 1 ? toTimeInfo(agent.registeredAtMs) : undefined,
    total_resources: toBothFormats([
      ...reservationManager.getTotalResources(agent),
      ...toRevocableCpus(ledger.loans.getEstimate(agent.id)?.cpus ?? 0),
    ]),
    allocated_resources: used.entries(),
    offered_resources: offered.entries(sortPortsFirst),
    capabilities,
    ...(drain?.untilMs !== undefined && {
      drain_info: drainInfoView(agent, drain, clock.wallMs()),
      estimated_drain_start_time: toTimeInfo(drain.untilMs),
    }),
  };
}

/** For a recovered agent that has not reregistered, only the id is known. */
export function agentInfoView({ id, info }: Agent): Mesos<'AgentInfo'> {
  return {
    hostname: info?.machineName ?? '',
    port: info?.port ?? DEFAULT_AGENT_PORT,
    resources: info && (toMesos(info.total) as Mesos<'Resource'>[]),
    attributes: info && toMesosAttributes(info.attributes),
    id: { value: id },
    checkpoint: true,
  };
}

export function isActive(agent: RegisteredAgent, drain: DrainRecord | undefined): boolean {
  return !agent.chart.context.isStopping && drain === undefined;
}

export function formatAgentPid({ info }: RegisteredAgent): string {
  return `slave(1)@${info.ip ?? info.machineName}:${info.port ?? DEFAULT_AGENT_PORT}`;
}

export function toTimeInfo(ms: number): Mesos<'TimeInfo'> {
  return { nanoseconds: Math.round(ms * 1e6) };
}

function drainInfoView(agent: Agent, drain: DrainRecord, nowMs: number): Mesos<'DrainInfo'> {
  const { graceSecondsMax: seconds, thenGone = false } = drain;
  const max_grace_period = seconds === undefined ? undefined : toTimeInfo(seconds * 1000);
  return {
    state: agent.attempts.size > 0 || acceptsTasks(drain, nowMs) ? 'DRAINING' : 'DRAINED',
    config: { max_grace_period, mark_gone: thenGone },
  };
}

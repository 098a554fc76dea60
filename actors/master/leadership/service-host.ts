/** Gives services access to the kernel's agents, volumes and service catalog. */
import type { AgentId } from '../../../protocol/core/ids.ts';
import type { AgentCondition, ServiceHost } from '../../client/system/service-host.ts';
import type { MasterOptions } from '../config/options.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Agent } from '../model/agent.ts';
import { Constraints, getAttribute } from '../scheduling/placement/constraints.ts';
import type { VolumeController } from '../volumes/volume-controller.ts';

/** A restarted agent may register before it has noticed which of its processes are gone. */
const RECONCILED_AFTER_MS = 2_000;

export function createServiceHost(
  kernel: Kernel,
  volumeController: VolumeController,
  { port: ownPort, reservedPorts = [] }: MasterOptions,
): ServiceHost {
  const { catalog, ledger, agents, volumes, users, writes, messenger } = kernel;
  return {
    catalog,
    clusterVersion: () => kernel.clusterVersion.current,
    isSettled: () => kernel.leader.isSettled(),
    listAgents(constraints) {
      const rules = new Constraints(constraints);
      return [...ledger.openAgents()].flatMap(({ agent, free }) =>
        rules.allow(agent!)
          ? { ...agent!, free, getAttribute: (name: string) => getAttribute(agent!, name) }
          : [],
      );
    },
    getAgent(agentId) {
      const agent = agents.get(agentId as AgentId);
      const address = agent?.info?.ip ?? agent?.info?.hostname;
      return agent && { address, state: getAgentState(kernel, agent) };
    },
    isAgentReconciled(agentId) {
      const agent = agents.get(agentId as AgentId);
      if (agent === undefined || getAgentState(kernel, agent) === 'away') return false;
      // The clock may have been set back since.
      const registeredForMs = Math.abs(kernel.clock.wallMs() - agent.registeredAtMs!);
      return agent.missing.size === 0 && registeredForMs >= RECONCILED_AFTER_MS;
    },
    isClusterPort: (port) =>
      port === ownPort ||
      reservedPorts.includes(port) ||
      [...agents.all()].some(({ info }) => info?.port === port),
    maySubmit: (user) => users.maySubmitSomewhere(user),
    getVolumeAgent: (name, owner) => volumes.findNamed(name, owner)?.agentId,
    createVolume: (volume, owner) => volumeController.create(volume, users.onBehalfOf(owner)),
    replaceFiles: (agentId, replacement) =>
      writes.afterCommit(() =>
        messenger.send(agentId as AgentId, { type: 'replaceFiles', ...replacement }),
      ),
  };
}

function getAgentState({ maintenance, clock }: Kernel, agent: Agent): AgentCondition['state'] {
  if (agent.chart.state !== 'active' || agent.chart.context.isStopping) return 'away';
  const drain = maintenance.getDrain(agent.id);
  if (drain === undefined) return 'open';
  const { untilMs = Number.POSITIVE_INFINITY } = drain;
  return clock.wallMs() < untilMs ? 'draining' : 'pastDrainDeadline';
}

/** Gives services access to the kernel's agents, volumes and service catalog. */

import { canRunAs } from '#protocol/auth/accounts.ts';
import { qualifyName } from '#protocol/auth/owned-names.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import type { AgentId, AttemptId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import type { ResourcesRequest } from '#protocol/frameworks/framework-api.ts';
import type {
  AgentCondition,
  ServiceHost,
  ServiceVolumes,
  VolumeSize,
} from '../../client/system/service-host.ts';
import type { MasterOptions } from '../config/options.ts';
import { isImageAllowed, listPermissionConstraints } from '../frameworks/image-permission.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { type Agent, isUnhealthy } from '../model/agent.ts';
import { explainAbsentAgents } from '../scheduling/placement/absent-agents.ts';
import { Constraints, getAttribute } from '../scheduling/placement/constraints.ts';
import { createShortfallFinder } from '../scheduling/placement/reasons.ts';
import { acceptsTasks } from '../state/maintenance.ts';
import { getNextAgentId } from '../volumes/volume-manager.ts';
import { KernelPlaces } from './service-places.ts';

/** A restarted agent may register before it has noticed which of its processes are gone. */
const RECONCILED_AFTER_MS = 2_000;

export function createServiceHost(
  kernel: Kernel,
  frameworkId: FrameworkId,
  { port: ownPort, reservedPorts = [] }: MasterOptions,
): ServiceHost {
  const { catalog, ledger, agents, users, writes, messenger } = kernel;
  /** Adds what the master adds to each request: its account, its permission and its volumes' agent. */
  const complete = (request: ResourcesRequest) =>
    kernel.calls.createRequest(kernel.frameworkStore.get(frameworkId)!, '' as RequestId, request);
  return {
    catalog,
    volumes: createServiceVolumes(kernel),
    places: new KernelPlaces(kernel, frameworkId),
    getAgentsVersion: () => kernel.allocator.candidates.version,
    areAllAgentsOpen: () =>
      kernel.leader.isSettled() &&
      agents.areAllActive() &&
      kernel.hosts.listAbsentAgents().length === 0 &&
      agents.listFaulty().length === 0 &&
      agents.size === kernel.allocator.candidates.size,
    isSettled: () => kernel.leader.isSettled(),
    servingForMs: () => kernel.leader.servingForMs,
    listAgents(requests) {
      const pending = requests.map(complete);
      const rules = new Constraints(pending.flatMap(({ constraints }) => constraints));
      return [...ledger.openAgents()].flatMap(({ agent, free }) => {
        if (!rules.allow(agent!)) return [];
        if (!pending.every(({ account }) => canRunAs(agent!.account, account))) return [];
        const gpus = rules.countGpus(agent!, free);
        return {
          ...agent!,
          free: gpus < free.gpus ? { ...free, gpus } : free,
          getAttribute: (name: string) => getAttribute(agent!, name),
        };
      });
    },
    explainDownHosts: (request) =>
      explainAbsentAgents(complete(request), kernel.hosts.listAbsentAgents(), () => 0)?.summary,
    judgeAgent: (agentId, request) =>
      createShortfallFinder(complete(request), ledger)(ledger.get(agentId as AgentId)!)[0]!,
    isDrainingWithWork(agentId, constraints = []) {
      const drain = kernel.maintenance.getDrain(agentId as AgentId);
      const agent = agents.get(agentId as AgentId);
      if (drain === undefined || agent === undefined) return false;
      const { id, info, attempts } = agent;
      if (info && !new Constraints(constraints).allow({ ...info, agentId: id })) return false;
      return (
        acceptsTasks(drain, kernel.clock.wallMs()) ||
        attempts.keys().some((attemptId) => !catalog.listener!.isPerAgentInstance(attemptId))
      );
    },
    getAgent(agentId) {
      const agent = agents.getUnlessOverdue(agentId as AgentId);
      const address = agent?.info?.ip ?? agent?.info?.machineName;
      const isDrained = kernel.maintenance.getDrain(agentId as AgentId) !== undefined;
      return agent && { address, state: getAgentState(kernel, agent), isDrained };
    },
    getUsage(agentId, attemptId) {
      const agent = agents.get(agentId as AgentId);
      const launch = agent?.attempts.get(attemptId as AttemptId);
      if (agent?.chart.state !== 'active' || launch?.measured === undefined) return undefined;
      const { cpus = 0, memMiB } = launch.measured;
      return { allocated: launch.resources, used: { cpus, mem: memMiB } };
    },
    isAgentGone: (agentId) => kernel.maintenance.isGone(agentId as AgentId),
    isAgentReconciled(agentId) {
      const agent = agents.get(agentId as AgentId);
      if (agent === undefined || getAgentState(kernel, agent) === 'away') return false;
      // The clock may have been set back since.
      const registeredForMs = Math.abs(kernel.clock.wallMs() - agent.registeredAtMs!);
      return agent.missing.size === 0 && registeredForMs >= RECONCILED_AFTER_MS;
    },
    claimPorts: (service, claims) => ledger.stablePorts.declare(service, claims),
    isClusterPort: (port) =>
      port === ownPort ||
      reservedPorts.includes(port) ||
      [...agents.all()].some(({ info }) => info?.port === port),
    maySubmit: (user) => users.maySubmitSomewhere(user),
    isImageAllowed: (owner, agentId) => isImageAllowed(kernel, owner, agentId),
    listPermissionConstraints: (owner) => listPermissionConstraints(users, owner),
    confirmEnded: (agentId, attemptId) =>
      confirmEnded(kernel, agentId as AgentId, attemptId as AttemptId),
    fetchImage: (agentId, request) =>
      writes.afterCommit(() =>
        messenger.send(agentId as AgentId, { type: 'fetchImage', ...request }),
      ),
    replaceFiles: (agentId, replacement) =>
      writes.afterCommit(() =>
        messenger.send(agentId as AgentId, { type: 'replaceFiles', ...replacement }),
      ),
  };
}

function createServiceVolumes({
  volumes,
  moves,
  volumeController,
  ledger,
  users,
}: Kernel): ServiceVolumes {
  const toGrowths = (sizes: readonly VolumeSize[], owner: string) =>
    sizes.map(({ name, sizeMiB }) => ({ volume: volumes.findNamed(name, owner)!, sizeMiB }));
  return {
    find(name, owner) {
      const found = volumes.findNamed(name, owner);
      return found && { ...found, agentId: getNextAgentId(found), currentAgentId: found.agentId };
    },
    hasMoves: () => moves.size > 0,
    getMovesVersion: () => moves.version,
    list: (names, owner) => volumeController.listNamed(names, owner),
    explainLoss(name, owner) {
      const lost = ledger.reservations.getLostVolume(qualifyName(name, owner));
      return lost && formatProblem(volumeController.explainLoss(lost));
    },
    create: (volume, owner) => volumeController.create(volume, users.onBehalfOf(owner)),
    grow: (sizes, owner) => volumeController.growAll(toGrowths(sizes, owner)),
    checkGrowth: (sizes, owner) => volumeController.checkGrowth(toGrowths(sizes, owner)),
  };
}

/**
 * Returns whether the process of a lost attempt is known to have ended. A singleton service asks
 * until it is, because the agent may only have been cut off, and a replacement would run beside the
 * old process. Our next ping asks the agent, and its pong has the answer.
 */
function confirmEnded(kernel: Kernel, agentId: AgentId, attemptId: AttemptId): boolean {
  if (kernel.maintenance.isGone(agentId)) return true;
  const agent = kernel.agents.get(agentId);
  // The agent was removed, or has not registered with this leader. It may still run the process.
  if (agent === undefined) return false;
  // The previous leader may have committed the service's record of the loss, but not the task's.
  // The agent sends no update for an attempt that it abandons, so the launch would never end.
  const launch = agent.attempts.get(attemptId);
  if (launch !== undefined)
    kernel.launchLifecycle.send(launch, 'ATTEMPT_LOST', {
      atMs: kernel.clock.wallMs(),
      reason: 'REASON_AGENT_REMOVED',
      message: `the previous leader had given up the attempt on the agent ${agentId}`,
    });
  // An entry is false while our pings ask for the attempt, and true once a pong has confirmed its
  // end.
  agent.awaitedEnds ??= new Map();
  const { awaitedEnds } = agent;
  if (awaitedEnds.get(attemptId)) return awaitedEnds.delete(attemptId);
  // The agent must not kill an attempt whose loss the next leader may not know of.
  if (!awaitedEnds.has(attemptId))
    kernel.writes.afterCommit(() => awaitedEnds.set(attemptId, false));
  return false;
}

function getAgentState({ maintenance, clock }: Kernel, agent: Agent): AgentCondition['state'] {
  if (agent.chart.state !== 'active' || agent.chart.context.isStopping) return 'away';
  const drain = maintenance.getDrain(agent.id);
  if (drain === undefined) return isUnhealthy(agent) ? 'unhealthy' : 'open';
  const { untilMs = Number.POSITIVE_INFINITY } = drain;
  return clock.wallMs() < untilMs ? 'draining' : 'pastDrainDeadline';
}

/**
 * Checks that a missing route costs no task of an agent that can reach the leading master's NATS
 * server. Such an agent must be on a server with a route to the leader within the default ping
 * timeout, after which its tasks would become unreachable. Other faults restart that time.
 */
import { defaultTiming } from '#actors/master/config/options.ts';
import { MasterActor } from '#actors/master/master.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { CLUSTER, type ClusterNode } from '../nodes/node.ts';
import type { World } from '../world/world.ts';

const POLL_MS = 200;
/** A worse network may lose or delay several probes in a row. */
const LOSS_CHANCE_MAX = 0.02;
const DISORDER_MAX_US = 300_000;
const PROBE = { subject: createSubjects(CLUSTER).seekLeader(), payload: new Uint8Array(0) };

export function checkAgentRoutes(world: World, nodes: readonly ClusterNode[]): void {
  const agents = nodes.filter(({ kind }) => kind === 'agent');
  const strandedSinceMs = new Map<ClusterNode, number>();
  const poll = () => {
    const leader = nodes.find(isServingMaster);
    for (const agent of agents) {
      if (leader === undefined || !isStranded(world, agent, leader)) {
        strandedSinceMs.delete(agent);
        continue;
      }
      const sinceMs = Math.max(
        strandedSinceMs.get(agent) ?? world.nowMs,
        world.server.routes.changedAtMs,
        agent.process.connectedAtMs,
      );
      strandedSinceMs.set(agent, sinceMs);
      if (world.nowMs - sinceMs > defaultTiming.pingTimeoutMs)
        world.violations.report(
          'agent-finds-leader',
          `${agent.name} has stayed on NATS server ${agent.process.natsHost} since ${Math.round(sinceMs)} ms, which has no route to ${leader.name}`,
        );
    }
    world.scheduler.after(POLL_MS * 1000, poll);
  };
  if (agents.length > 0) poll();
}

function isServingMaster({ process: { actor, isRunning } }: ClusterNode): boolean {
  return isRunning && actor instanceof MasterActor && actor.state() === 'elected.leading.serving';
}

/** Whether nothing but its choice of a server separates the agent from the leader. */
function isStranded({ server }: World, agent: ClusterNode, leader: ClusterNode): boolean {
  const [own, leaders] = [agent.process.natsHost, leader.process.natsHost];
  if (own === undefined || leaders === undefined || server.routes.isOpen(leaders, own))
    return false;
  const { lossChance, requestLossChance, disorderUs } = server.settings;
  const fate = server.intercept?.({ from: agent.name, to: leader.name, ...PROBE }) ?? 'deliver';
  return (
    fate === 'deliver' &&
    server.listHosts(agent.name).includes(leaders) &&
    !server.isBlocked(agent.name, leader.name) &&
    !server.isBlocked(leader.name, agent.name) &&
    lossChance + requestLossChance <= LOSS_CHANCE_MAX &&
    disorderUs[1] <= DISORDER_MAX_US
  );
}

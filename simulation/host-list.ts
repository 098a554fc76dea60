/** Registers each agent's host, as the supervisors would, and checks the leaders' lists of hosts. */
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SYSTEM_DIGEST } from './core/secret.ts';
import { type ClusterNode, makeClientNode } from './nodes/node.ts';
import { type Command, CommandClient } from './workload/services/command-client.ts';
import type { World } from './world/world.ts';

export function makeHostsClient(world: World, agents: readonly ClusterNode[]): ClusterNode {
  const common = { address: '127.0.0.1', coords: [], masters: 0, joined: {} };
  const hosts = agents.map(({ name }) => ({ ...common, id: name, name }));
  const auth = [{ scheme: 'digest', auth: SYSTEM_DIGEST }];
  const request = { path: treePaths.hostRegistry, data: JSON.stringify({ hosts }), auth };
  const checker = new HostListChecker(world);
  const queue: Command[] = [];
  const poll: Command = {
    endpoint: 'cluster.state',
    request: {},
    onAcknowledged(reply) {
      const state = reply as ClusterState;
      checker.check(state);
      // Only a serving leader proves that the registry's parent exists.
      if (state.hosts!.length === 0)
        queue.push({ endpoint: 'znode.create', request, refusals: ['NODE_EXISTS'] });
      queue.push(poll);
    },
  };
  queue.push(poll);
  return makeClientNode(world, 'hosts', (ports) => new CommandClient(ports, [queue]));
}

class HostListChecker {
  private readonly world: World;
  /** The hosts that a reply has listed with their resources. */
  private readonly known = new Set<string>();

  constructor(world: World) {
    this.world = world;
  }

  check({ hosts = [], agents, leader }: ClusterState): void {
    const report = (text: string) =>
      this.world.violations.report('host-stays-listed', `${leader.masterId} ${text}`);
    for (const name of this.known) {
      const host = hosts.find((each) => each.name === name);
      // An agent that is marked as gone takes its resources with it.
      if (!host?.total.cpus && host?.condition !== 'drained') report(`has forgotten ${name}`);
    }
    for (const { name, total, condition } of hosts) {
      if (total.cpus > 0) this.known.add(name);
      const isConnected = agents.some(
        ({ agentId, state }) => getAgentName(agentId) === name && state !== 'unreachable',
      );
      if (condition === (isConnected ? 'down' : 'up'))
        report(`wrongly lists ${name} as ${condition}`);
    }
  }
}

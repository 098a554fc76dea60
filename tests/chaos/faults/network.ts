/**
 * Network faults: a coord is disconnected from the network, or a firewall drops its packets in one
 * or both directions.
 */
import type { SeededRandom } from '#simulation/core/random.ts';
import { which } from '#supervisor/core/programs.ts';
import { type ContainerCluster, coords } from '../compose/cluster.ts';
import type { Direction } from '../compose/service.ts';
import type { Fault, InjectedFault } from './fault.ts';

const PARTITION_MS = 6000;

/**
 * Picks the leader at least two times in three, because a partitioned leader is the most dangerous
 * case.
 */
async function pickCoord(cluster: ContainerCluster, random: SeededRandom): Promise<string> {
  return random.chance(2 / 3) ? cluster.leadingCoord() : random.pick(coords);
}

async function disconnect(cluster: ContainerCluster, random: SeededRandom): Promise<InjectedFault> {
  const victim = await pickCoord(cluster, random);
  const service = cluster.service(victim);
  await service.disconnect();
  return { victims: [victim], durationMs: PARTITION_MS, heal: () => service.connect() };
}

/** The host's iptables runs in the container's network namespace. */
function explainMissingFirewall(): string | undefined {
  if (process.getuid?.() !== 0) return 'needs root';
  const missing = ['nsenter', 'iptables'].filter((program) => which(program) === undefined);
  return missing.length === 0 ? undefined : `needs ${missing.join(' and ')}`;
}

function dropPackets(...directions: readonly Direction[]): Fault['inject'] {
  return async (cluster, random) => {
    const victim = await pickCoord(cluster, random);
    const service = cluster.service(victim);
    for (const direction of directions) await service.dropPackets(direction);
    return {
      victims: [victim],
      durationMs: PARTITION_MS,
      async heal() {
        for (const direction of directions) await service.restorePackets(direction);
      },
    };
  };
}

export const networkFaults: readonly Fault[] = [
  {
    name: 'coord-disconnected',
    description: 'a coord is disconnected from the network',
    inject: disconnect,
  },
  {
    name: 'coord-cut-off',
    description: "a firewall drops all of a coord's packets",
    explainMissing: explainMissingFirewall,
    inject: dropPackets('in', 'out'),
  },
  {
    name: 'coord-deaf',
    description: "a firewall drops a coord's incoming packets",
    explainMissing: explainMissingFirewall,
    inject: dropPackets('in'),
  },
  {
    name: 'coord-mute',
    description: "a firewall drops a coord's outgoing packets",
    explainMissing: explainMissingFirewall,
    inject: dropPackets('out'),
  },
];

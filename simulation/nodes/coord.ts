/** A simulated coord with its disk. */

import { developmentDefaults } from '#actors/coord/api/zookeeper/config/settings.ts';
import type { CoordLimits } from '#actors/coord/config/limits.ts';
import { CoordActor } from '#actors/coord/server/coord.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import { SYSTEM_DIGEST } from '../core/secret.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { SimulatedDisk } from '../world/disk.ts';
import { isDiskFailure, SimulatedProcess } from '../world/process.ts';
import type { World } from '../world/world.ts';
import { CLUSTER, CLUSTER_ID, type ClusterNode, drawClockError, drawClusterId } from './node.ts';

export interface CoordNode extends ClusterNode<CoordActor> {
  readonly kind: 'coord';
  readonly disk: SimulatedDisk;
  /**
   * Set when the disk is damaged. The coord counts as damaged until it votes again and has applied
   * this slot.
   */
  damagedUntilSlot: number | undefined;
  /** The disk has been wiped, so the coord must never be bootstrapped again. */
  wiped: boolean;
  /** A client has asked to remove this voter, and not all coords know yet that it votes again. */
  mayHaveLeft?: boolean;
}

export interface CoordNodeOptions {
  readonly world: World;
  /** Small limits trigger snapshots, segment rotation and log compaction within seconds. */
  readonly limits?: Partial<CoordLimits>;
  readonly logOracle: LogOracle;
  readonly member: number;
  readonly members: number;
  /** That of the new cluster; the latest by default. */
  readonly clusterVersion?: string | undefined;
  /** An observer starts without a bootstrap configuration, like a joining member. */
  readonly isObserver: boolean;
  /** Enables the ZooKeeper API. */
  readonly hasGateway: boolean;
}

/** All coords use the same port, because each runs on its own host. */
export const simulatedGateway = {
  host: '127.0.0.1',
  port: 2181,
  settings: developmentDefaults,
  process: {
    version: '3.9.3-simulated',
    builtOn: 'simulated',
    dataDirectory: 'data',
    environment: [],
    initialConfiguration: '',
    openFiles: () => 0,
    openFilesMax: 0,
    series: () => [],
  },
};

export function makeCoordNode(options: CoordNodeOptions): CoordNode {
  const { world, logOracle } = options;
  const member = options.member as MemberId;
  const members = Array.from({ length: options.members }, (_, index) => (index + 1) as MemberId);
  const name = `coord${member}`;
  const disk = new SimulatedDisk(world.scheduler, world.random.fork(`disk ${name}`));
  const node: CoordNode = {
    kind: 'coord',
    name,
    disk,
    damagedUntilSlot: undefined,
    wiped: false,
    process: new SimulatedProcess<CoordActor>({
      world,
      name,
      inboxPrefix: inboxPrefixes.coord,
      disk,
      bulk: true,
      listens: options.hasGateway,
      noEcho: true,
      clockError: drawClockError(world, name),
      isExpectedFailure: isDiskFailure,
      create: (ports) =>
        new CoordActor(ports as ConstructorParameters<typeof CoordActor>[0], {
          cluster: CLUSTER,
          member,
          clusterId: drawClusterId(world),
          initialClusterVersion: options.clusterVersion,
          systemDigest: SYSTEM_DIGEST,
          limits: { ...world.tuning.coordLimits, ...options.limits },
          timing: { ...world.tuning.coordTiming },
          ...(options.hasGateway && { zookeeper: simulatedGateway }),
          observe: { applied: (slot) => logOracle.applied(name, slot) },
          ...(!node.wiped &&
            !options.isObserver && { bootstrap: { clusterId: CLUSTER_ID, members } }),
        }),
    }),
  };
  return node;
}

/** Returns the coord's status, or undefined while it is down. */
export function getCoordStatus(node: CoordNode): ReturnType<CoordActor['describe']> | undefined {
  return node.process.isAlive ? node.process.actor?.describe() : undefined;
}

/**
 * A damaged coord has recovered once it votes again and has caught up with the log as of the
 * damage.
 */
export function isDamaged(node: CoordNode): boolean {
  if (node.damagedUntilSlot === undefined) return false;
  const status = getCoordStatus(node);
  const votes =
    status !== undefined && !['recovering', 'catchingUp', 'observing'].includes(status.role);
  if (votes && status.slot >= node.damagedUntilSlot) node.damagedUntilSlot = undefined;
  return node.damagedUntilSlot !== undefined;
}

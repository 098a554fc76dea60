/**
 * Runs a second cluster on the same subjects for a while. It keeps its disks between two faults, so
 * it is new at first, and later one that was away. The first cluster's checkers show any effect.
 */
import { CoordActor } from '#actors/coord/server/coord.ts';
import type { CoordPorts } from '#actors/coord/server/options.ts';
import { bundledTasks } from '#actors/framework/tasks/bundled-tasks.ts';
import { MasterActor } from '#actors/master/master.ts';
import type { MasterId, MemberId } from '#protocol/core/ids.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import { SYSTEM_DIGEST } from '../../core/secret.ts';
import { FOREIGN_PREFIX } from '../../network/settings.ts';
import { CLUSTER, drawClusterId, withClusterFilter } from '../../nodes/node.ts';
import { SimulatedDisk } from '../../world/disk.ts';
import { SimulatedProcess } from '../../world/process.ts';
import type { World } from '../../world/world.ts';
import type { Fault, FaultContext } from './context.ts';

const CLUSTER_ID = 'second';
const MEMBERS = [1, 2, 3] as MemberId[];

export function createSecondClusterFault(context: FaultContext): Fault {
  const { world } = context;
  // A restored copy has the same secret, so only servers that know their id can tell it apart.
  const digest = drawClusterId(world) === undefined ? 'system:another_secret' : SYSTEM_DIGEST;
  const processes = MEMBERS.map((member) => makeCoord(world, member, digest));
  if (context.all('master').length > 0) processes.push(makeMaster(world, digest));
  return () => {
    if (processes.some(({ isAlive }) => isAlive)) return;
    for (const process of processes) process.start();
    // If the faults end first, the cluster must recover beside it.
    context.later(context.random.between(2000, 10_000), () => {
      for (const process of processes) process.crash('process');
    });
  };
}

function makeCoord(world: World, member: MemberId, systemDigest: string): SimulatedProcess {
  const name = `${FOREIGN_PREFIX}coord${member}`;
  const bootstrap = { clusterId: CLUSTER_ID, members: MEMBERS };
  return new SimulatedProcess({
    world,
    name,
    inboxPrefix: inboxPrefixes.coord,
    disk: new SimulatedDisk(world.scheduler, world.random.fork(`disk ${name}`)),
    bulk: true,
    noEcho: true,
    create: (ports) =>
      new CoordActor(ports as CoordPorts, { cluster: CLUSTER, member, systemDigest, bootstrap }),
  });
}

function makeMaster(world: World, digest: string): SimulatedProcess {
  const name = `${FOREIGN_PREFIX}master1`;
  return new SimulatedProcess({
    world,
    name,
    inboxPrefix: inboxPrefixes.master,
    create: (unfiltered, run) => {
      const ports = withClusterFilter(unfiltered, { name, clusterId: CLUSTER_ID, digest });
      const names = { cluster: CLUSTER, masterId: `${name}-${run}` as MasterId };
      return new MasterActor(ports, {
        ...names,
        hostname: name,
        ip: '127.0.0.1',
        port: 5050,
        version: 'simulated',
        digest,
        bundled: bundledTasks(ports, { ...names, listBuckets: () => [] }),
      });
    },
  });
}

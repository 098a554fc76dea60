/** A simulated master. */

import { bundledTasks } from '#actors/framework/tasks/tasks-framework.ts';
import type { MasterTiming } from '#actors/master/config/options.ts';
import { MasterActor } from '#actors/master/master.ts';
import { policyNames } from '#protocol/cluster/role-api.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import { SimulatedProcess } from '../world/process.ts';
import type { World } from '../world/world.ts';
import { CLUSTER, type ClusterNode, drawClockError, SYSTEM_DIGEST } from './node.ts';

export function makeMasterNode(
  world: World,
  number: number,
  timing?: Partial<MasterTiming>,
): ClusterNode<MasterActor> {
  const name = `master${number}`;
  return {
    kind: 'master',
    name,
    process: new SimulatedProcess<MasterActor>({
      world,
      name,
      inboxPrefix: inboxPrefixes.master,
      clockError: drawClockError(world, name),
      create: (ports, run) =>
        new MasterActor(ports, {
          cluster: CLUSTER,
          masterId: `${name}-${run}` as MasterId,
          hostname: name,
          ip: '127.0.0.1',
          port: 5040 + 10 * number,
          version: 'simulated',
          digest: SYSTEM_DIGEST,
          policy: world.random.fork('policy').pick(policyNames),
          bundled: bundledTasks(ports, {
            cluster: CLUSTER,
            masterId: `${name}-${run}` as MasterId,
          }),
          // Short enough for the warm standby to scan during a run of a few seconds.
          timing: { standbyScanMs: 2_500, ...timing },
        }),
    }),
  };
}

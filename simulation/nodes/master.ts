/** A master. */

import type { InjectedBugs } from '../../actors/core/injected-bugs.ts';
import { bundledTasks } from '../../actors/framework/tasks/tasks-framework.ts';
import { MasterActor } from '../../actors/master/master.ts';
import { policyNames } from '../../protocol/cluster/role-api.ts';
import type { MasterId } from '../../protocol/core/ids.ts';
import { inboxPrefixes } from '../../protocol/nats/subjects.ts';
import { SimulatedProcess } from '../process.ts';
import type { World } from '../world.ts';
import { CLUSTER, type ClusterNode, clockErrorOf, SYSTEM_DIGEST } from './node.ts';

export function makeMasterNode(
  world: World,
  number: number,
  injectedBugs: InjectedBugs,
): ClusterNode<MasterActor> {
  const name = `master${number}`;
  return {
    kind: 'master',
    name,
    process: new SimulatedProcess<MasterActor>({
      world,
      name,
      inboxPrefix: inboxPrefixes.master,
      clockError: clockErrorOf(world, name),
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
          bundled: [
            bundledTasks(ports, { cluster: CLUSTER, masterId: `${name}-${run}` as MasterId }),
          ],
          // Often enough for a run of a few seconds.
          timing: { readAheadMs: 2_500 },
          injectedBugs,
        }),
    }),
  };
}

/** A simulated master. */

import { bundledTasks } from '#actors/framework/tasks/bundled-tasks.ts';
import { MemoryHistory } from '#actors/framework/tasks/history/memory-store.ts';
import type { HistoryLimits, Retention } from '#actors/framework/tasks/history/options.ts';
import type { MasterTiming } from '#actors/master/config/options.ts';
import { MasterActor } from '#actors/master/master.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { policyNames } from '#protocol/cluster/role-api.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import { taskBuckets, treePaths } from '#protocol/znodes/paths.ts';
import { SYSTEM_DIGEST } from '../core/secret.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import { SimulatedProcess } from '../world/process.ts';
import type { World } from '../world/world.ts';
import {
  CLUSTER,
  type ClusterNode,
  drawClockError,
  drawClusterId,
  withClusterFilter,
} from './node.ts';

export function isLeadingMaster({ process }: ClusterNode): boolean {
  const { actor, isRunning } = process;
  return isRunning && actor instanceof MasterActor && actor.state().startsWith('elected');
}

/** Returns the same policy at each call. */
export function drawPolicy(world: World) {
  return world.random.fork('policy').pick(policyNames);
}

export function makeMasterNode(
  world: World,
  number: number,
  logOracle?: LogOracle,
  timing?: Partial<MasterTiming>,
  retention?: Partial<Retention>,
  historyLimits?: Partial<HistoryLimits>,
): ClusterNode<MasterActor> & { readonly history: MemoryHistory } {
  const name = `master${number}`;
  // Listing 256 buckets, most of them empty, at every scan would take a third of a run's time.
  const readsAllBuckets = logOracle === undefined || world.random.fork('buckets').chance(0.05);
  const listBuckets = readsAllBuckets ? undefined : () => listUsedBuckets(logOracle);
  // The history stands for a database on the master's disk, so it outlives the process.
  let clock: Clock;
  const history = new MemoryHistory((run) => clock.after(1, run));
  const identity = { name, clusterId: drawClusterId(world), digest: SYSTEM_DIGEST };
  return {
    kind: 'master',
    history,
    name,
    process: new SimulatedProcess<MasterActor>({
      world,
      name,
      inboxPrefix: inboxPrefixes.master,
      clockError: drawClockError(world, name),
      create: (unfiltered, run) => {
        const ports = withClusterFilter(unfiltered, identity);
        clock = ports.clock;
        return new MasterActor(ports, {
          cluster: CLUSTER,
          masterId: `${name}-${run}` as MasterId,
          hostname: name,
          ip: '127.0.0.1',
          port: 5040 + 10 * number,
          version: 'simulated',
          digest: SYSTEM_DIGEST,
          ownerAccount: world.tuning.ownerAccount,
          policy: drawPolicy(world),
          bundled: bundledTasks(
            { ...ports, history },
            {
              cluster: CLUSTER,
              masterId: `${name}-${run}` as MasterId,
              listBuckets,
              retention,
              historyLimits,
            },
          ),
          // Short enough for the warm standby to scan during a run of a few seconds.
          timing: { standbyScanMs: 2_500, ...world.tuning.masterTiming, ...timing },
          limits: world.tuning.masterLimits,
        });
      },
    }),
  };
}

function listUsedBuckets({ changes }: LogOracle): string[] {
  return taskBuckets.filter((bucket) =>
    changes.get(`${treePaths.tasks}/${bucket}`)?.some(({ type }) => type === 'childrenChanged'),
  );
}

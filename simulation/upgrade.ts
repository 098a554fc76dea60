/** Starts the cluster at the first cluster version, and finalizes the upgrade amid the faults. */
import { FIRST_CLUSTER_VERSION, LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { type ClusterNode, makeClientNode, SYSTEM_DIGEST } from './nodes/node.ts';
import { appliedOperations } from './oracles/applied-operations.ts';
import type { LogOracle } from './oracles/log-oracle.ts';
import { type Command, CommandClient } from './workload/services/command-client.ts';
import type { World } from './world/world.ts';

const START_MS_MAX = 60_000;

/** Runs the coords until the version is lowered. The caller then starts the other nodes. */
export function startBeforeUpgrade(
  world: World,
  logOracle: LogOracle,
  coords: readonly ClusterNode[],
  finalizeAfterMs: number,
): void {
  const queue: Command[] = [];
  // The znode's version makes a repeated request harmless.
  const setVersion = (data: string, version: number) => {
    const auth = [{ scheme: 'digest', auth: SYSTEM_DIGEST }];
    const request = { path: treePaths.root, data, version, auth };
    queue.push({ endpoint: 'znode.set', request, refusals: /version/ });
  };
  let isLowered = false;
  logOracle.onSlot((slot) => {
    for (const operation of appliedOperations(slot)) {
      if (!('path' in operation) || operation.path !== treePaths.root) continue;
      if (operation.kind === 'create') setVersion(FIRST_CLUSTER_VERSION, 0);
      isLowered ||= operation.kind === 'set';
    }
  });
  const operator = makeClientNode(world, 'upgrader', (ports) => new CommandClient(ports, [queue]));
  for (const { process } of [...coords, operator]) process.start();
  world.runForMs(START_MS_MAX, () => isLowered);
  if (!isLowered) throw new Error('the cluster version was not lowered');
  world.scheduler.after(finalizeAfterMs * 1000, () => setVersion(LATEST_CLUSTER_VERSION, 1));
}

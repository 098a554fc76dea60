/** Finalizes the upgrade of a cluster that was created at the oldest cluster version. */
import { LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { SYSTEM_DIGEST } from './core/secret.ts';
import { makeClientNode } from './nodes/node.ts';
import { type Command, CommandClient } from './workload/services/command-client.ts';
import type { World } from './world/world.ts';

export function scheduleFinalization(world: World, afterMs: number): void {
  const auth = [{ scheme: 'digest', auth: SYSTEM_DIGEST }];
  // The znode's version makes a repeated request harmless.
  const request = { path: treePaths.root, data: LATEST_CLUSTER_VERSION, version: 0, auth };
  const queue: Command[] = [{ endpoint: 'znode.set', request, refusals: ['BAD_VERSION'] }];
  const operator = makeClientNode(world, 'upgrader', (ports) => new CommandClient(ports, [queue]));
  world.scheduler.after(afterMs * 1000, () => operator.process.start());
}

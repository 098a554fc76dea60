/** `npm run bench -- failover --compose`: the failover in the containers of docker-compose.yml. */
import type { NatsConnection } from 'nats';
import { ContainerCluster } from '#tests/chaos/compose/cluster.ts';
import type { Service } from '#tests/chaos/compose/service.ts';
import { pause } from '#tests/cluster/harness.ts';
import { registerInterruptCleanup } from '#tests/cluster/interrupt-cleanup.ts';
import { openDocker } from '#tests/prerequisites/docker.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { type Figure, measureRounds } from '../report.ts';
import { submitProbe, waitFor } from './measured-cluster.ts';

/** Both end with a new process, because a master that was resumed would extend its session. */
const faults: Readonly<
  Record<string, Record<'inject' | 'heal', (leader: Service) => Promise<void>>>
> = {
  'docker kill': { inject: (leader) => leader.kill(), heal: (leader) => leader.start() },
  'docker pause': {
    inject: (leader) => leader.pause(),
    async heal(leader) {
      await leader.unpause();
      await leader.kill();
      await leader.start();
    },
  },
};

/** The times include Docker's own, because they begin with the call of its API. */
export async function measureCompose(rounds: number): Promise<Figure[]> {
  await requirePrerequisites('root', 'Docker', 'Docker Compose');
  const closeDocker = await openDocker();
  try {
    const cluster = await ContainerCluster.start();
    const stop = registerInterruptCleanup(() => cluster.stop());
    try {
      const client = await cluster.client('bench');
      return await measureRounds(rounds, async () => {
        const figures: Figure[] = [];
        for (const [name, { inject, heal }] of Object.entries(faults)) {
          const leader = cluster.service(await cluster.leadingMaster());
          const seconds = await measureFault(cluster, client, () => inject(leader));
          figures.push({ what: `Compose: ${name}`, values: [seconds], unit: 's' });
          await heal(leader);
        }
        return figures;
      });
    } finally {
      await stop();
    }
  } finally {
    await closeDocker();
  }
}

/** A task runs just before the fault, so that the whole timeout of the session lies ahead. */
async function measureFault(
  cluster: ContainerCluster,
  client: NatsConnection,
  fault: () => Promise<void>,
): Promise<number> {
  // The standby has just started, and first reads the tasks after two seconds.
  await pause(3000);
  await runProbe(cluster, client);
  const faultAtMs = Date.now();
  // A request that overtook the fault would be served by the old leader.
  await fault();
  return ((await runProbe(cluster, client)) - faultAtMs) / 1000;
}

/** Returns the wall time at which a new task has started. The containers share the host's clock. */
async function runProbe(cluster: ContainerCluster, client: NatsConnection): Promise<number> {
  // tests/chaos/compose.yml mounts this directory in the agents and in `disks`.
  const file = `/runs/probe-${Date.now()}`;
  await submitProbe(client, file);
  // Each look starts a process, which should not compete with the task's.
  await pause(500);
  const read = async () => Number(await cluster.service('disks').run(`cat ${file} 2>/dev/null; :`));
  return waitFor('the next task', async () => (await read()) || undefined, 500);
}

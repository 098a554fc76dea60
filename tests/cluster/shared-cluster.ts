/**
 * One cluster for each Vitest worker, which its test files use in turn. A file must be listed in
 * vitest.config.ts to share the worker. It finds the ended tasks of earlier files, so it selects its
 * own by id or by a name of its own.
 */
import { test, vi } from 'vitest';
import { longMasterSessionEnv, requestJson, startCluster, type TestCluster } from './harness.ts';

const PROCESSES = ['coord-1', 'master-1', 'master-2', 'agent-1'];
const HOOK_TIMEOUT_MS = 120_000;

const withCluster = test.extend<{ $worker: { cluster: TestCluster } }>({
  cluster: [
    // biome-ignore lint/correctness/noEmptyPattern: Vitest reads a fixture's dependencies from this pattern.
    async ({}, use) => {
      const cluster = await startCluster({
        coords: 1,
        masters: 2,
        agents: 1,
        http: true,
        // A busy host then causes no failover, while a killed leader is replaced at once.
        env: longMasterSessionEnv,
        closesSessions: true,
      });
      await use(cluster);
      await cluster.stop();
    },
    { scope: 'worker' },
  ],
});

/** Passes the cluster to `receive` before the file's tests, and leaves it idle and whole after them. */
export function useSharedCluster(receive: (cluster: TestCluster) => unknown): void {
  withCluster.beforeAll(async ({ cluster }) => void (await receive(cluster)), HOOK_TIMEOUT_MS);
  withCluster.afterAll(({ cluster }) => reset(cluster), HOOK_TIMEOUT_MS);
}

async function reset(cluster: TestCluster): Promise<void> {
  for (const name of PROCESSES) if (cluster.pidOf(name) === undefined) cluster.start(name);
  await cluster.waitUntilHealthy();
  const client = await cluster.client();
  const { schedules } = await requestJson(client, 'mz.cron.list', {});
  for (const { name } of schedules as { name: string }[])
    await requestJson(client, 'mz.cron.remove', { name });
  const killAll = () => requestJson(client, 'mz.task.bulk', { do: 'kill', graceSeconds: 0 });
  await vi.waitUntil(async () => (await killAll()).count === 0, { timeout: HOOK_TIMEOUT_MS });
  await client.close();
}

/** Runs Curator's recipes on an open ZooKeeper port, and on one that requires a login. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { QUICK_JVM_FLAGS } from '../support/jvm-flags.ts';
import { discoveryClassPath } from '../support/third-party-clients.ts';

const TIMEOUT_MS = 180_000;
const RECIPES = `mutex semaphore-mutex multi-lock read-write-lock semaphore leader-latch
  leader-selector barrier double-barrier shared-count atomic-long node-cache path-children-cache
  tree-cache curator-cache persistent-node group-member queue priority-queue delay-queue transaction
  digest-acl service-discovery`.split(/\s+/);

async function startSmallCluster(env: Record<string, string> = {}): Promise<TestCluster> {
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 0, auth: 'required', env });
  onTestFinished(() => cluster.stop());
  return cluster;
}

async function expectToPass(cluster: TestCluster, cases: readonly string[], ...login: string[]) {
  const { host, port } = cluster.zookeeperAddresses[0]!;
  const source = join(import.meta.dirname, 'Recipes.java');
  const { stdout, stderr } = await promisify(execFile)(
    'java',
    [...QUICK_JVM_FLAGS, '-cp', discoveryClassPath, source, `${host}:${port}`, ...login],
    { timeout: TIMEOUT_MS },
  );
  expect(stdout.trim().split('\n'), stderr).toEqual(cases.map((name) => `${name}: ok`));
}

test("Curator's recipes need no login by default", { timeout: TIMEOUT_MS }, async () => {
  await expectToPass(await startSmallCluster(), RECIPES);
});

test("a port that requires a login serves only a user's Curator", {
  timeout: TIMEOUT_MS,
}, async () => {
  const cluster = await startSmallCluster({ MESOZOO_ZOOKEEPER_LOGIN: 'required' });
  const { password } = (await cluster.connectAs('ada')).login!;
  const refusals = ['refused-without-login', 'refused-with-wrong-password'];
  await expectToPass(cluster, [...RECIPES, ...refusals], `ada:${password}`);
});

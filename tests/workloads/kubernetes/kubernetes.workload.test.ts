import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { compareWithEtcd } from './differential.ts';
import { ALL_KEYS } from './etcd-client.ts';
import { runFaults } from './faults.ts';
import { useCluster } from './fixture.ts';
import { ensureSwarmClient } from './install.ts';
import { runKubernetes } from './kubernetes.ts';

const fixture = useCluster();

test.each([2, 3])("the replies are etcd's: seed %i", (seed) =>
  compareWithEtcd(fixture, seed, 2000),
);

test('kills lose no write and no event', () => runFaults(fixture, 6));

test.each([true, false])(
  'Kubernetes runs through kills; controllers use the cache: %s',
  (isCached) => runKubernetes(fixture, isCached, 2),
);

test('without a quorum, calls fail and watches end; the data outlives a crash of the cluster', async () => {
  const cluster = fixture.getCluster();
  const adapter = await fixture.openAdapter('outage', 'a');
  await adapter.put('/kept', 'yes');
  const watch = adapter.openWatch(ALL_KEYS).resume();
  const ended = new Promise((resolve) => watch.on('error', resolve));
  for (const name of ['coord-1', 'coord-2']) await cluster.kill(name);
  await expect(adapter.get('/kept')).rejects.toThrow('etcdserver: request timed out');
  expect(await ended).toMatchObject({ details: 'etcdserver: no leader' });
  await cluster.crashAndRestart();
  await expect.poll(async () => `${(await adapter.get('/kept'))?.value}`).toBe('yes');
  const other = await fixture.openAdapter('outage', 'b');
  expect(`${(await other.get('/kept'))?.value}`).toBe('yes');
});

test("classic Swarm's store library runs on the ZooKeeper port", async () => {
  const addresses = fixture
    .getCluster()
    .zookeeperAddresses.map(({ host, port }) => `${host}:${port}`);
  const { stdout } = await promisify(execFile)(await ensureSwarmClient(), addresses);
  expect(stdout.trim().split('\n')).toEqual([
    'nodes: 1',
    'nodes after the session of one has ended: 0',
    'swapped: true, again: false',
    'leader: first',
    'leader: second',
  ]);
});

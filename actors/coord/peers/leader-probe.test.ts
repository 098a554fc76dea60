import { expect, it } from 'vitest';
import { Cluster, subjects } from '../testing/cluster.ts';

it.each([3, 5])('of %i members, one leads within two heartbeats of a crash', (members) => {
  for (let seed = 1; seed <= 5; seed++) {
    const cluster = new Cluster({ seed, members }).ready();
    const client = cluster.client();
    client.request(subjects.znode('create'), { path: '/a', data: '' });
    const processes = cluster.members.map(({ process }) => process);
    processes.find(({ actor }) => actor?.status()?.role === 'leading')!.crash('process');
    const crashedMs = cluster.world.nowMs;
    cluster.run(2);
    client.requestWithRetry(subjects.znode('set'), { path: '/a', data: 'x' });
    expect(cluster.world.nowMs - crashedMs).toBeLessThan(100);
  }
});

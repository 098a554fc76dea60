/** Real processes with a password: a client of ZooKeeper finds the leader as those of Mesos do, also the next one. */
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import type { Json } from './answer.ts';

const zookeeper = createRequire(import.meta.url)('node-zookeeper-client');
const headers = { Authorization: `Basic ${btoa('client:open sesame')}` };

let cluster: TestCluster;
beforeAll(async () => {
  const env = { MESOZOO_HTTP_SECRET: 'open sesame' };
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1, pages: true, env });
});
afterAll(() => cluster.stop());

/** The MasterInfo in the lowest znode. */
async function leaderInfo(): Promise<Json> {
  const client = zookeeper.createClient(`127.0.0.1:${cluster.memberPorts[0]!.client}`);
  client.connect();
  try {
    const names = await promisify(client.getChildren).call(client, '/mesos');
    return JSON.parse(await promisify(client.getData).call(client, `/mesos/${names.sort()[0]}`));
  } finally {
    client.close();
  }
}

/** Throws until the one that is named leads, at each address that is told of it. */
async function trueLeaderInfo(): Promise<Json> {
  const info = await leaderInfo();
  const { hostname, ip, port } = info.address;
  for (const address of [`${hostname}:${port}`, `${ip}:${port}`, info.pid.split('@')[1]]) {
    const answer = await fetch(`http://${address}/metrics`, { headers });
    expect(await answer.text()).toMatch(/^mesozoo_master_leading 1$/m);
  }
  return info;
}

test('masters and agents ask for the password', async () => {
  for (const port of [...cluster.pagePorts.masters, ...cluster.pagePorts.agents]) {
    const statusOf = async (options = {}) =>
      (await fetch(`http://127.0.0.1:${port}/metrics`, options)).status;
    await expect.poll(statusOf).toBe(401);
    expect(await statusOf({ headers })).toBe(200);
  }
});

test('what stands under /mesos is true, and the other master leads there too', async () => {
  const { masters } = cluster.pagePorts;
  for (const [index, port] of masters.entries()) {
    const other = masters[1 - index];
    await cluster.kill(`master-${index + 1}`);
    await expect.poll(trueLeaderInfo).toMatchObject({ port: other, version: '1.11.0' });
    cluster.start(`master-${index + 1}`);
    const isLedToLeader = async () => {
      const answer = await fetch(`http://127.0.0.1:${port}/redirect`, { redirect: 'manual' });
      return answer.headers.get('location') === `//127.0.0.1:${(await leaderInfo()).port}`;
    };
    await expect.poll(isLedToLeader).toBe(true);
  }
}, 180_000);

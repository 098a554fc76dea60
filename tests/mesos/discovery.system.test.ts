/**
 * Leader discovery with real processes and HTTP authentication: a ZooKeeper client finds the leader
 * as Mesos clients do, before and after a failover.
 */
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import type { Json } from './http-response.ts';

const zookeeper = createRequire(import.meta.url)('node-zookeeper-client');
const headers = { Authorization: `Basic ${btoa('client:open sesame')}` };

let cluster: TestCluster;
beforeAll(async () => {
  const env = { MESOZOO_HTTP_SECRET: 'open sesame' };
  cluster = await startCluster({ coords: 1, masters: 2, agents: 1, http: true, env });
});
afterAll(() => cluster.stop());

/** Reads the MasterInfo from the znode with the lowest sequence number. */
async function readLeaderInfo(): Promise<Json> {
  const client = zookeeper.createClient(`127.0.0.1:${cluster.memberPorts[0]!.client}`);
  client.connect();
  try {
    const names = await promisify(client.getChildren).call(client, '/mesos');
    return JSON.parse(await promisify(client.getData).call(client, `/mesos/${names.sort()[0]}`));
  } finally {
    client.close();
  }
}

/** Throws unless the leader responds at every address in the published MasterInfo. */
async function verifyLeaderInfo(): Promise<Json> {
  const info = await readLeaderInfo();
  const { hostname, ip, port } = info.address;
  for (const address of [`${hostname}:${port}`, `${ip}:${port}`, info.pid.split('@')[1]]) {
    const response = await fetch(`http://${address}/metrics`, { headers });
    expect(await response.text()).toMatch(/^mesozoo_master_leading 1$/m);
  }
  return info;
}

test('masters and agents require the password', async () => {
  for (const port of [...cluster.httpPorts.masters, ...cluster.httpPorts.agents]) {
    const fetchStatus = async (options = {}) =>
      (await fetch(`http://127.0.0.1:${port}/metrics`, options)).status;
    await expect.poll(fetchStatus).toBe(401);
    expect(await fetchStatus({ headers })).toBe(200);
  }
});

test('/mesos names the current leader, and the standby redirects to it', async () => {
  const { masters } = cluster.httpPorts;
  for (const [index, port] of masters.entries()) {
    const other = masters[1 - index];
    await cluster.kill(`master-${index + 1}`);
    await expect.poll(verifyLeaderInfo).toMatchObject({ port: other, version: '1.11.0' });
    cluster.start(`master-${index + 1}`);
    const redirectsToLeader = async () => {
      const response = await fetch(`http://127.0.0.1:${port}/redirect`, { redirect: 'manual' });
      return response.headers.get('location') === `//127.0.0.1:${(await readLeaderInfo()).port}`;
    };
    await expect.poll(redirectsToLeader).toBe(true);
  }
}, 180_000);

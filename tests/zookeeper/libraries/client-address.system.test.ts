/** Curator replaces its connect string by the client addresses in `/zookeeper/config`. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { requestJson, startCluster } from '../../cluster/harness.ts';
import { Relay } from '../../support/relay.ts';
import { InteractiveProcess } from '../support/interactive.ts';
import { curatorClassPath } from '../support/third-party-clients.ts';

it('Curator keeps its address through three restarts, until an operator writes one', async () => {
  const zooCfg = 'clientPort=2181\nadmin.enableServer=false\n';
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 0, zooCfg });
  onTestFinished(() => cluster.stop());
  const { port } = cluster.zookeeperAddresses[0]!;
  // Like a container's published port, this address is unknown to the coord.
  const relay = await Relay.start(port);
  onTestFinished(() => relay.close());
  const address = new URL(relay.natsUrl).host;
  const curator = new InteractiveProcess('java', [
    ...['-XX:TieredStopAtLevel=1', '-cp', curatorClassPath],
    ...[join(import.meta.dirname, 'Restarts.java'), address],
  ]);
  onTestFinished(() => curator.stop());
  const write = async () => {
    curator.type('/written');
    await curator.waitFor('uses ');
    return curator.waitFor('\n');
  };
  const restartAndWrite = async () => {
    await cluster.kill('coord-1');
    cluster.start('coord-1');
    return write();
  };
  expect(await write()).toBe(address);
  for (let count = 0; count < 3; count += 1) expect(await restartAndWrite()).toBe(address);

  appendFileSync(join(cluster.directory, 'zoo.cfg'), `server.1=127.0.0.1:1:2;127.0.0.1:${port}`);
  await restartAndWrite();
  const client = await cluster.client();
  await expect
    .poll(
      async () => (await requestJson(client, 'mz.znode.get', { path: '/zookeeper/config' })).data,
    )
    .toContain(`participant;127.0.0.1:${port}\n`);
  await expect.poll(restartAndWrite, { timeout: 90_000 }).toBe(`127.0.0.1:${port}`);
}, 240_000);

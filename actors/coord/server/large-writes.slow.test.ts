/** Writes that are replicated in parts or fragments, because they do not fit into a message. */
import { expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { PAYLOAD_BYTES_MIN } from '#protocol/nats/payload-sizes.ts';
import { multi } from '#tests/zookeeper/wire/multi.ts';
import { create, exists, setData } from '#tests/zookeeper/wire/requests.ts';
import { Cluster, subjects } from '../testing/cluster.ts';
import { ZooKeeperClient } from '../testing/zookeeper-client.ts';
import { znodeStates } from '../znodes/state-machine.ts';
import { encodeOperation } from '../znodes/testing/codecs.ts';
import * as driven from '../znodes/testing/driver.ts';

const data = 'x'.repeat(limits.znodeDataBytes + 1);
const gatewaySettings = { maxFrameBytes: limits.largeRequestBytes };

test('a large multi is applied once, although the leader dies between its parts', () => {
  const cluster = new Cluster({ hasGateway: true, gatewaySettings, limits: { slotsInFlight: 1 } });
  const [leader, follower] = [cluster.ready().leader()!, cluster.follower()];
  const client = new ZooKeeperClient(cluster, follower);
  const tree = follower.process.actor!.tree();
  const { zxid, nodeCount } = tree;
  const reply = client.send(multi(create('/a', { data }), create('/s', { flags: 2 })));
  while (tree.zxid === zxid) cluster.world.scheduler.step();
  expect(tree.nodeCount).toBe(nodeCount);
  leader.process.crash('process');
  const next = client.request(exists('/a'));
  expect(reply.body?.results).toMatchObject([{ type: 1 }, { type: 1 }]);
  expect(next.body?.stat.dataLength).toBe(data.length);
  expect(client.request(setData('/a', '')).error).toBe(0);
  expect(tree.nodeCount).toBe(nodeCount + 2);
});

test('parts survive a snapshot, end with their incarnation, and may be garbage', () => {
  const driver = new driven.Driver();
  const session = driver.open();
  const bytes = encodeOperation(session.operation(driven.create('/a', { data: 'abc' })));
  const first = { kind: 'part', bytes: bytes.subarray(0, 9), isLast: false } as const;
  const last = { kind: 'part', bytes: bytes.subarray(9), isLast: true } as const;
  session.write(first);
  session.attach();
  expect(session.outcome(last)).toBe('BAD_REQUEST');
  session.write(first);
  const reader = driver.state.snapshot(50);
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== undefined; chunk = reader.next()) chunks.push(chunk);
  driver.state = znodeStates.restore(chunks);
  expect(session.outcome(last)).toBe('created');
  expect(driven.toText(driver.state.get('/a', []).data)).toBe('abc');
});

test('a member catches up on an entry that was written under a higher max_payload', () => {
  const cluster = new Cluster().ready();
  const behind = cluster.follower();
  behind.process.crash('process');
  cluster.run(1000);
  const request = { path: '/a', data: data.slice(1) };
  expect(cluster.client().request(subjects.znode('create'), request).path).toBe('/a');
  for (const { process } of cluster.members) if (process.isRunning) process.crash('process');
  cluster.world.server.maxPayloadBytes = PAYLOAD_BYTES_MIN;
  for (const { process } of cluster.members) process.start();
  cluster.until(
    'all serve',
    () => cluster.running().filter(({ isServing }) => isServing).length === 3,
  );
  expect(cluster.client().request(subjects.znode('get'), { path: '/a' }).error).toMatchObject({
    code: 'PAYLOAD_TOO_LARGE',
    message: expect.stringContaining('max_payload'),
  });
  cluster.waitForAgreement();
  expect(behind.process.actor!.tree().get('/a', []).data.length).toBe(limits.znodeDataBytes);
});

test('a write may fill a message', () => {
  const cluster = new Cluster();
  cluster.world.server.maxPayloadBytes = PAYLOAD_BYTES_MIN;
  const request = { path: '/a', data: '' };
  request.data = 'x'.repeat(PAYLOAD_BYTES_MIN - JSON.stringify(request).length);
  expect(cluster.ready().client().request(subjects.znode('create'), request)).toMatchObject({
    path: '/a',
  });
});

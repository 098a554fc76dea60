/** The session of a client that hears nothing from the coords. */
import { expect, test } from 'vitest';
import { SessionClient } from '#actors/client/session/session-client.ts';
import { makeClientNode } from '#simulation/nodes/node.ts';
import { CLUSTER, Cluster } from '../testing/cluster.ts';

const TIMEOUT_MS = 2000;

function connect() {
  const cluster = new Cluster().ready();
  let client!: SessionClient;
  makeClientNode(cluster.world, 'holder', (ports) => {
    client = new SessionClient(ports, { cluster: CLUSTER, timeoutMs: TIMEOUT_MS, reopen: false });
    return { start: () => client.open(), endTurn: () => undefined, stop: (done) => done() };
  }).process.start();
  cluster.until('a session', () => client.state === 'connected');
  return { world: cluster.world, coords: cluster.members.map(({ process }) => process), client };
}

test('it expires if the client can only send', () => {
  const { world, coords, client } = connect();
  for (const { name } of coords) world.server.block(name, 'holder');
  world.runForMs(4 * TIMEOUT_MS);
  world.server.healPartitions();
  world.runForMs(TIMEOUT_MS);
  expect(client.state).toBe('expired');
});

test('it survives if all coords were paused', () => {
  const { world, coords, client } = connect();
  for (const coord of coords) coord.pause();
  world.runForMs(4 * TIMEOUT_MS);
  for (const coord of coords) coord.resume();
  world.runForMs(2 * TIMEOUT_MS);
  expect(client.state).toBe('connected');
});

/** The session of a client that hears nothing from the coords, or that they refuse. */
import { expect, test } from 'vitest';
import { SessionClient } from '#actors/client/session/session-client.ts';
import { makeClientNode } from '#simulation/nodes/node.ts';
import { CLUSTER, Cluster } from '../testing/cluster.ts';

const TIMEOUT_MS = 2000;

function connect(cluster = new Cluster().ready(), login: { digest?: string } = {}) {
  let client!: SessionClient;
  makeClientNode(cluster.world, 'holder', (ports) => {
    client = new SessionClient(ports, {
      cluster: CLUSTER,
      timeoutMs: TIMEOUT_MS,
      reopen: false,
      ...login,
    });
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

test('it expires if the secret of the client was retired', () => {
  const [old, current] = ['system:old', 'system:new'];
  const keyring = { current, accepted: [old, current], known: [old, current], passwords: [] };
  const cluster = new Cluster({ systemDigest: () => keyring }).ready();
  const { world, coords, client } = connect(cluster, { digest: old });
  const session = client.session!;
  expect(coords[0]!.actor!.tree().session(session)).toBeDefined();
  keyring.accepted = [current];
  world.runForMs(4 * TIMEOUT_MS);
  expect(coords[0]!.actor!.tree().session(session)).toBeUndefined();
});

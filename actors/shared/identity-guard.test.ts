import { expect, test } from 'vitest';
import { VirtualWorld } from '../testing/virtual-world.ts';
import { IdentityGuard } from './identity-guard.ts';

function start(world: VirtualWorld, runId: string, isConnected = true) {
  const { clock, transport } = world.ports(runId);
  const server = { transport, states: [] as string[] };
  if (!isConnected) transport.setConnected(false);
  new IdentityGuard({
    clock,
    transport,
    cluster: 'mz',
    name: 'coord-1',
    subject: 'claim',
    runId,
    location: runId,
    isReady: () => server.states.includes('started') && transport.isConnected(),
    onRefused: () => {
      server.states.push('refused');
      transport.setConnected(false);
    },
  }).start(() => server.states.push('started'));
  return server;
}

test('a copy does not start while its original answers', () => {
  const world = new VirtualWorld();
  const original = start(world, 'original');
  world.run(100);
  const copy = start(world, 'copy');
  world.run(100);
  expect([original.states, copy.states]).toEqual([['started'], ['refused']]);
});

test('of two that start together, exactly one stays', () => {
  const world = new VirtualWorld();
  const both = [start(world, 'one'), start(world, 'two')];
  world.run(100);
  expect(both.map(({ states }) => states.at(-1)).sort()).toEqual(['refused', 'started']);
});

test.each(['original', 'copy'])(
  'when they meet later, the %s stops if it was cut off',
  (cutOff) => {
    const world = new VirtualWorld();
    const original = start(world, 'original');
    world.run(11_000);
    if (cutOff === 'original') original.transport.setConnected(false);
    const copy = start(world, 'copy', cutOff !== 'copy');
    world.run(20_000);
    const [loser, winner] = cutOff === 'copy' ? [copy, original] : [original, copy];
    loser.transport.setConnected(true);
    world.run(6000);
    expect([loser.states, winner.states]).toEqual([['started', 'refused'], ['started']]);
  },
);

/** The client's statecharts as the inspector sees them, and their behaviour under nested events. */
import { expect, test } from 'vitest';
import type { Inspection } from '../ports/inspection.ts';
import { VirtualWorld } from '../testing/virtual-world.ts';
import { createElection } from './recipes/election.ts';
import { SessionClient } from './session/session-client.ts';
import { FakeCoord } from './testing/fake-coord.ts';

function setUp(inspectionId?: string) {
  const world = new VirtualWorld();
  const coord = new FakeCoord(world);
  const trace: string[] = [];
  const inspection: Inspection = {
    active: true,
    register: (actor) => {
      const name = `${actor.kind}.${actor.id}`;
      trace.push(`${name} ${actor.snapshot().value}`);
      actor.watch((event, after) => trace.push(`${name} ${event.type} ${after.value}`));
      return { unregister: () => trace.push(`${name} unregistered`) };
    },
    registerGroup: () => expect.unreachable(),
  };
  const ports = { ...world.ports('client'), inspection };
  const options = { cluster: 'mz', timeoutMs: 6_000, reopen: false };
  const client = new SessionClient(ports, { ...options, ...(inspectionId && { inspectionId }) });
  client.open();
  world.runUntil(() => client.state === 'connected');
  return { world, coord, trace, client, deps: { ...ports, client } };
}

test('the inspector sees every transition of a session, and a new chart after it is reopened', () => {
  const { world, coord, trace, client } = setUp('m');
  coord.expire(client.session!);
  world.runUntil(() => client.state === 'expired');
  client.close(() => client.open());
  world.runUntil(() => client.state === 'connected');
  expect(trace).toEqual([
    'session.m connecting',
    'session.m ATTACHED connected',
    'session.m OWNER_LOST suspended',
    'session.m EXPIRED expired',
    'session.m CLOSE_REQUESTED expired',
    'session.m CLOSED closed',
    'session.m unregistered',
    'session.m connecting',
    'session.m ATTACHED connected',
  ]);
});

test('a contender that leaves from inside onAcquired stops holding immediately', () => {
  const { world, trace, deps } = setUp();
  const isHolding: boolean[] = [];
  let hasLeft = false;
  const contender = createElection({ parent: '/e', prefix: 'c_', inspectionId: 'm' })(deps, {
    onAcquired: () => {
      isHolding.push(contender.isHolding);
      contender.leave(() => {
        hasLeft = true;
      });
      isHolding.push(contender.isHolding);
    },
    onLost: () => expect.unreachable(),
  });
  world.runUntil(() => hasLeft);
  expect(isHolding).toEqual([true, false]);
  // The session has no `inspectionId`, so it does not appear.
  expect(trace).toEqual([
    'contender.m entering',
    'contender.m NODE_CREATED waiting',
    'contender.m ACQUIRED holding',
    'contender.m LEAVE_REQUESTED releasing',
    'contender.m NODE_GONE left',
    'contender.m unregistered',
  ]);
});

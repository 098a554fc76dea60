import { expect, test } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { ProcessEnd } from '../../ports/processes.ts';
import { createOrder } from '../../worker/testing/hosted-worker.ts';
import { AgentWorld } from '../testing/world.ts';

const attemptId = 'worker.1' as AttemptId;
const journal = { started: 2, timedOut: [1] };
const CRASH: ProcessEnd = { kind: 'exited', exitCode: 1 };

/** The master has given the worker's task up, and says so at the next registration. */
function cutOffWorker(): AgentWorld {
  const world = AgentWorld.registered();
  const variables = ['MESOZOO_SERVICE', 'MESOZOO_INSTANCE'].map((name) => ({ name, value: '0' }));
  const command = { shell: false, value: 'worker', keepsReport: true, environment: { variables } };
  world.launch(attemptId, { info: { command } });
  world.processes.write(attemptId, 'report', JSON.stringify(journal));
  world.run(100);
  world.answers = world.acknowledges = false;
  world.abandon = [attemptId];
  return world;
}

function register(world: AgentWorld): void {
  world.answers = world.acknowledges = true;
  world.lead('m2', 11);
  world.run(5000);
}

function pollEnd(world: AgentWorld) {
  world.sendFromMaster({
    ...createOrder({ isPoll: true }),
    type: 'calls',
    attemptId,
    epoch: 11,
  } as never);
  world.run(10);
  return world.messages('callReport').at(-1)!.end;
}

const steps = {
  dies: (world: AgentWorld) => {
    world.processes.end(attemptId, CRASH);
    if (world.isUp) world.run(100);
  },
  crashes: (world: AgentWorld) => world.crash(),
  restarts: (world: AgentWorld) => world.restart(),
  registers: register,
};

test.each<(keyof typeof steps)[]>([
  ['dies', 'registers'],
  ['dies', 'restarts', 'registers'],
  ['dies', 'registers', 'restarts'],
  ['crashes', 'dies', 'restarts', 'registers'],
  // Each start compacts the journal.
  ['dies', 'restarts', 'registers', 'restarts', 'restarts'],
])('the master learns of the death of a worker that it has given up, order %#', (...order) => {
  const world = cutOffWorker();
  for (const step of order) steps[step](world);
  expect(pollEnd(world)).toEqual({ hasDied: true, journal });
});

test.each<[ProcessEnd, object]>([
  [
    { kind: 'exited', exitCode: 0 },
    { hasDied: true, journal },
  ],
  [
    { kind: 'signalled', signal: 'SIGKILL' },
    { hasDied: true, journal },
  ],
  [{ kind: 'signalled', signal: 'SIGTERM', duringShutdown: true }, { hasDied: false }],
  [{ kind: 'vanished' }, { hasDied: false }],
])('the end %j counts as %j', (end, expected) => {
  const world = cutOffWorker();
  world.processes.end(attemptId, end);
  world.run(100);
  world.restart();
  register(world);
  expect(pollEnd(world)).toEqual(expected);
});

test('a worker that is stopped has not died, and its journal counts', () => {
  const world = cutOffWorker();
  register(world);
  world.restart();
  expect(pollEnd(world)).toEqual({ hasDied: false, journal });
});

test('a worker that ends before the first signal of its stop has died', () => {
  const world = cutOffWorker();
  world.processes.onSignal = () => undefined;
  const order = { ...world.leader, type: 'abandon', attemptId };
  world.deliver(`mz.agent.to.${world.agent.agentId}`, pack(order));
  world.clock.after(0, () => world.processes.end(attemptId, CRASH));
  world.run(100);
  register(world);
  expect(pollEnd(world)).toEqual({ hasDied: true, journal });
});

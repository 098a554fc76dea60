/**
 * What an agent does with a batch attempt that the master has given up
 * (docs/design/tasks.md#late-successes).
 */
import { expect, it } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { AgentOptions } from '../model/options.ts';
import { AgentWorld, launchMessage } from '../testing/world.ts';

const attemptId = 'a.1' as AttemptId;
const INSTANCE = ['MESOZOO_SERVICE', 'MESOZOO_INSTANCE'].map((name) => ({ name, value: '0' }));

function launchBatch(world: AgentWorld, id: string, info: object = {}): void {
  world.sendFromMaster({ ...launchMessage(id, { info }), prerequisites: [] });
  world.run(10);
}

/** The process ignores SIGTERM. */
function running(options: Partial<AgentOptions> = {}, info: object = {}) {
  const world = AgentWorld.registered(options);
  const { processes } = world;
  processes.onSignal = ({ spec }, signal) => {
    if (signal === 'SIGKILL') processes.end(spec.sandbox, { kind: 'signalled', signal });
  };
  launchBatch(world, attemptId, info);
  return { world, processes, signals: processes.all.get(attemptId)!.signals };
}

it.each<[string, (world: AgentWorld) => void]>([
  ['a message', (world) => world.sendFromMaster({ type: 'abandon', attemptId })],
  [
    'the reply to a restarted agent',
    (world) => {
      world.abandon = [attemptId];
      world.restart();
    },
  ],
])('an old attempt gets only SIGKILL after %s', (_path, end) => {
  const { world, signals } = running();
  end(world);
  world.run(100);
  expect(signals).toEqual(['SIGKILL']);
});

it('abandoning an attempt ends the grace period of its kill', () => {
  const { world, signals } = running();
  world.kill(attemptId, 60_000);
  world.run(100);
  world.sendFromMaster({ type: 'abandon', attemptId });
  world.run(100);
  expect(signals).toEqual(['SIGTERM', 'SIGKILL']);
});

it('an abandoned instance, and a batch attempt of a stopping agent with a master, get SIGTERM', () => {
  const command = { shell: true, value: 'db', environment: { variables: INSTANCE } };
  const [instance, batch] = [running({}, { command }), running({ tasksAtStop: () => 'requeue' })];
  instance.world.sendFromMaster({ type: 'abandon', attemptId });
  batch.world.stop();
  for (const { world, signals } of [instance, batch]) {
    world.run(100);
    expect(signals).toEqual(['SIGTERM']);
  }
});

it('an agent that only misses the master signals nothing', () => {
  const { world, signals } = running();
  world.answers = false;
  world.run(600_000);
  expect(signals).toEqual([]);
});

it('a success is kept through abandoning and restarts, until it is acknowledged', () => {
  const { world, processes } = running();
  world.acknowledges = false;
  world.abandon = [attemptId];
  processes.end(attemptId, { kind: 'exited', exitCode: 0 });
  world.run(100);
  world.restart();
  world.restart();
  expect(world.messages('register').at(-1)!.attempts).toMatchObject([{ state: 'TASK_FINISHED' }]);
  world.acknowledges = true;
  world.restart();
  world.restart();
  expect(world.messages('register').at(-1)!.attempts).toEqual([]);
});

it.each([
  [0, ['TASK_RUNNING', 'TASK_FINISHED']],
  [1, ['TASK_RUNNING']],
])('the task does not start here while an exit with %d is still unknown', (exitCode, states) => {
  const { world, processes } = running();
  // The command has exited, and its wrapper has not said so yet.
  const process = processes.all.get(attemptId)!;
  process.end = { kind: 'exited', exitCode };
  world.sendFromMaster({ type: 'abandon', attemptId });
  launchBatch(world, 'a.2');
  launchBatch(world, 'b.1');
  process.watcher!(process.end);
  world.run(100);
  expect(world.states(attemptId)).toEqual(states);
  launchBatch(world, 'a.2');
  expect(world.updates('a.2')).toMatchObject([{ reason: 'REASON_INSUFFICIENT_RESOURCES' }]);
  launchBatch(world, 'a.3');
  expect(processes.running()).toEqual(['b.1', 'a.3']);
});

/** The journal of an agent of the first version, found by one of today. */
import { expect, it } from 'vitest';
import { pack } from '../../../../protocol/core/codec.ts';
import { AgentWorld } from '../../testing/world.ts';
import { frame } from './frames.ts';

/** As that version wrote it for a task with everything that a request could say. */
const formerSpec = (attemptId: string) => ({
  attemptId,
  taskId: attemptId.slice(0, attemptId.indexOf('.')),
  name: 'web',
  argv: ['/bin/sh', '-c', 'serve $PORT0'],
  env: { A: 'b', MESOZOO_TASK_ID: 'web-1', MESOZOO_PORTS: '31000', PORT0: '31000' },
  user: 'nobody',
  limits: { openFiles: 64, addressSpaceMiB: undefined, fileSizeMiB: 1 },
  resources: { cpus: 3, mem: 64, disk: 0, gpus: 0, ports: [[31000, 31000]] },
  timeoutMs: 60_000,
  killGraceMs: 2000,
  executor: 'process',
});

/** An agent that was killed, and its journal as if it had been of that version. */
function killedWith(records: (world: AgentWorld) => readonly object[]): AgentWorld {
  const world = AgentWorld.registered();
  world.launch('runs.5f.1');
  const journal = records(world).map((record) => frame(pack(record)));
  world.crash();
  world.storage.files.set('attempts.journal', Buffer.concat(journal));
  return world;
}

it('a task that runs goes on, holds what it had, and is ended in its time', () => {
  const world = killedWith(({ processes, clock }) => [
    { kind: 'attempt', spec: formerSpec('runs.5f.1'), refused: false },
    {
      kind: 'started',
      attemptId: 'runs.5f.1',
      identity: processes.find('runs.5f.1'),
      atMs: clock.wallMs(),
    },
    {
      kind: 'update',
      update: {
        attemptId: 'runs.5f.1',
        taskId: 'runs',
        number: 1,
        state: 'TASK_RUNNING',
        atMs: clock.wallMs(),
      },
    },
  ]);
  world.restart();
  expect(world.messages('register').at(-1)?.attempts).toMatchObject([
    {
      attemptId: 'runs.5f.1',
      state: 'TASK_RUNNING',
      resources: { cpus: 3, mem: 64, ports: [[31000, 31000]] },
      unacknowledged: [{ number: 1 }],
    },
  ]);
  expect(world.processes.running()).toEqual(['runs.5f.1']);
  world.run(55_000);
  expect(world.processes.running()).toEqual(['runs.5f.1']);
  world.run(10_000);
  expect(world.updates('runs.5f.1').at(-1)).toMatchObject({
    state: 'TASK_FAILED',
    reason: 'REASON_MAX_COMPLETION_TIME_REACHED',
  });
  // What it writes from now on is read as well.
  world.restart();
  expect(world.messages('register').at(-1)?.attempts).toEqual([]);
});

it('a task that was not started yet gets the same process, and a refused one stays refused', () => {
  const world = killedWith(() => [
    { kind: 'attempt', spec: formerSpec('waits.5f.1'), refused: false },
    {
      kind: 'attempt',
      spec: { ...formerSpec('refused.5f.1'), argv: [], env: {}, executor: 'noop' },
      refused: true,
    },
  ]);
  world.restart();
  expect(world.processes.launches.slice(1)).toEqual([
    {
      sandbox: 'waits.5f.1',
      bounds: { cpus: 3, memMiBMax: 64, processesMax: 4096 },
      argv: ['/bin/sh', '-c', 'serve $PORT0'],
      env: expect.objectContaining({ A: 'b', MESOZOO_TASK_ID: 'waits', PORT0: '31000' }),
      user: 'nobody',
      limits: { openFiles: 64, fileSizeMiB: 1 },
    },
  ]);
  expect(world.states('refused.5f.1')).toEqual(['TASK_LOST']);
});

import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { FakeClock } from '#actors/testing/fake-clock.ts';
import { decodeLines } from '../../format/line-splitter.ts';
import { FakeCluster, FakeTask, taskView } from '../../testing/fake-cluster.ts';
import { parseJob } from './job.ts';
import { runJob } from './run.ts';

async function start(fields: object = {}) {
  const cluster = new FakeCluster({ skipsWaits: true });
  const task = new FakeTask(cluster, taskView({ taskId: 'a', state: 'TASK_BLOCKED' }));
  cluster.replies['task.submit'] = () => ({ taskId: 'a', number: 1, state: 'TASK_BLOCKED' });
  const connection = cluster.connection('mz');
  const job = parseJob(JSON.stringify({ tasks: [{ name: 'a', command: 'x', ...fields }] }), 'job');
  const seen: string[] = [];
  const ended = runJob(connection, job, {
    changed: ({ state }) => seen.push(state),
    lines: (_, __, lines) => seen.push(...decodeLines(lines)),
    gap: (message) => seen.push(message),
  });
  const pass = async (milliseconds: number) => {
    await setImmediate();
    (connection.ports.clock as FakeClock).advance(milliseconds);
    await setImmediate();
  };
  await pass(0);
  const listRequests = () => cluster.requests.slice(1).map(({ subject }) => subject);
  return { task, seen, ended, pass, listRequests };
}

test('a short task is read once, after its end', async () => {
  const { task, seen, ended, pass, listRequests } = await start();
  for (const state of ['TASK_QUEUED', 'TASK_STAGING', 'TASK_RUNNING'] as const) {
    task.step(state);
    await pass(50);
  }
  task.write('stdout', 'hi\n');
  task.step('TASK_FINISHED');
  await ended;
  expect(seen).toEqual(['TASK_QUEUED', 'TASK_STAGING', 'TASK_RUNNING', 'hi', 'TASK_FINISHED']);
  expect(listRequests().filter((name) => name !== 'task.output')).toEqual(['task.get']);
});

test('the output of a longer task appears while it runs', async () => {
  const { task, seen, pass } = await start();
  task.step('TASK_RUNNING');
  task.write('stdout', 'early\n');
  await pass(250);
  task.write('stdout', 'late\n');
  expect(seen).toEqual(['TASK_RUNNING', 'early', 'late']);
});

test('a task whose events are lost is found to have ended', async () => {
  const { task, seen, ended, pass } = await start();
  task.view = { ...task.view, state: 'TASK_KILLED' };
  await pass(3_000);
  await ended;
  expect(seen).toEqual(['TASK_KILLED']);
});

test('a task with retries is followed at once, so that no attempt is missed', async () => {
  const { listRequests } = await start({ retry: { attempts: 2 } });
  expect(listRequests()).toContain('task.get');
});

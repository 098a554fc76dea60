import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { parseRequest } from '#protocol/core/validation.ts';
import { listRequest } from '#protocol/tasks/task-search.ts';
import { FakeCluster, taskView } from '../testing/fake-cluster.ts';
import { withoutCalls } from './without-calls.ts';

const { kind: _, ...fieldsOfRelease15 } = listRequest.shape;

/** Its leader validates the lists with `schema`, and has one running task. */
function createCluster(schema: z.ZodType): FakeCluster {
  const cluster = new FakeCluster();
  cluster.replies['task.list'] = (request) => {
    parseRequest(schema, request);
    const history = [{ state: 'TASK_QUEUED', atMs: 1000 } as const];
    const task = taskView({ taskId: 'a', number: 7, state: 'TASK_RUNNING', history });
    return { tasks: [task], more: false };
  };
  return cluster;
}

function listKinds({ requests }: FakeCluster): unknown[] {
  return requests.flatMap(({ subject, request }) =>
    subject === 'task.list' ? [request.kind] : [],
  );
}

describe.each([
  ['squeue', '-h', '-o%i'],
  ['sacct', '-nPX', '-oJobID'],
])('%s', (...command) => {
  test('asks only for commands', async () => {
    const cluster = createCluster(listRequest);
    expect(await cluster.run('slurm', ...command)).toMatchObject({ exitCode: 0, stdout: '7\n' });
    expect(new Set(listKinds(cluster))).toEqual(new Set(['command']));
  });

  test('repeats its list without the kind for a leader of release 1.5', async () => {
    const cluster = createCluster(z.strictObject(fieldsOfRelease15));
    expect(await cluster.run('slurm', ...command)).toMatchObject({ exitCode: 0, stdout: '7\n' });
    expect(listKinds(cluster).slice(0, 2)).toEqual(['command', undefined]);
  });
});

test.each([
  new MesozooError('UNKNOWN_FIELD', 'unknown field "labels"'),
  new MesozooError('BAD_REQUEST', 'the field "kind" is not valid'),
])('a list is not repeated after "$message"', async (error) => {
  const cluster = new FakeCluster();
  cluster.replies['task.list'] = () => Promise.reject(error);
  await expect(withoutCalls(cluster.connection('mz')).call('task.list', {})).rejects.toBe(error);
  expect(listKinds(cluster)).toEqual(['command']);
});

test('other requests are unchanged', async () => {
  const cluster = new FakeCluster();
  await withoutCalls(cluster.connection('mz')).call('user.get', {});
  expect(cluster.requests).toEqual([{ subject: 'user.get', request: {} }]);
});

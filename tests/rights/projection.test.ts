/** The `fields` of `mz.task.list` change neither what a user may see, nor what a table shows. */
import { afterEach, beforeAll, expect, expectTypeOf, test, vi } from 'vitest';
import { createQueueFields, listTaskFields } from '#cli/slurm/fields/queue-fields.ts';
import type { JobWith } from '#cli/slurm/job.ts';
import { FakeCluster } from '#cli/testing/fake-cluster.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { viewFields } from '#protocol/tasks/task-search.ts';
import type { TaskView, TaskWith } from '#protocol/tasks/task-views.ts';
import { failOver } from '../mesos/scheduler/frameworks.ts';
import { createObjectsOfAda, MultiUserCluster, SECRET } from './multi-user-cluster.ts';

let users: MultiUserCluster;

beforeAll(() => {
  users = new MultiUserCluster({ masters: 2 });
  const { running } = createObjectsOfAda(users);
  const { cpus } = users.do('local', 'cluster.agents').agents[0].total;
  const labels = { 'slurm.name': 'a name', 'slurm.dependency': 'afterok:1', 'slurm.ntasks': '2' };
  // Only ada may receive the artifacts of her task.
  for (const user of ['ada', 'eve'])
    for (const more of [
      { resources: { cpus }, priority: -1 },
      { resources: { cpus, mem: 20 }, timeoutSeconds: 60 },
      { resources: { cpus }, array: { indices: '1-3' } },
      { dependsOn: [{ taskId: running }], labels },
      { beginAtMs: 4e12 },
      { held: true },
    ])
      users.submit('dependsOn' in more ? 'ada' : user, more);
  users.cluster.run(1_000);
});
afterEach(() => vi.useRealTimers());

/** Runs a command against the master, in pages of five. `before` sees each request for a page. */
async function run(
  user: string,
  line: string,
  before: (request: object) => void = () => undefined,
) {
  const cli = new FakeCluster();
  cli.replies['task.explain'] = (request) => users.do(user, 'task.explain', request);
  cli.replies['task.list'] = (request) => {
    before(request);
    return users.do(user, 'task.list', { ...request, limit: 5 });
  };
  vi.setSystemTime(3e12);
  const { stdout, stderr } = await cli.run(...line.split(' '));
  expect(stderr).toBe('');
  return { stdout, requests: cli.requests };
}

/** No whole task says why it waits, so the request for only that stays. */
function omitFields(request: { fields?: unknown }): void {
  if (String(request.fields) !== 'number,wait') delete request.fields;
}

test.each(['ada', 'eve'])('all fields together are the view that %s may see', (user) => {
  const fields = [
    ...Object.keys(viewFields).filter((name) => name !== 'wait'),
    ...Object.keys(submitRequest.shape).map((name) => `request.${name}`),
  ];
  expect(users.do(user, 'task.list', { fields })).toEqual(users.do(user, 'task.list'));
});

test('a list has only the id and the named fields, and labels only for those who may read them', () => {
  const fields = [
    'number',
    ...['note', '__proto__', 'toString'].map((name) => `request.labels.${name}`),
  ];
  const list = (user: string) => users.do(user, 'task.list', { numbers: [1], fields }).tasks;
  const common = { taskId: expect.any(String), number: 1 };
  expect(list('ada')).toEqual([{ ...common, request: { labels: { note: SECRET } } }]);
  expect(list('eve')).toEqual([{ ...common, request: {} }]);
  expect(JSON.stringify(users.do('eve', 'task.list', { fields: ['wait'] }))).not.toContain(SECRET);
});

test.each(['', 'nme', 'constructor', 'request', 'request.nme', 'request.env.KEY', 'attempt.name'])(
  'the field "%s" is refused',
  (field) =>
    expect(users.getErrorCode('ada', 'task.list', { fields: [field] })).toBe('BAD_REQUEST'),
);

test('squeue gets the reasons without an explain request', async () => {
  const { stdout, requests } = await run('ada', 'slurm squeue -h -o %r');
  expect(new Set(stdout.trim().split('\n'))).toEqual(
    new Set(['None', 'Resources', 'Priority', 'Dependency', 'BeginTime', 'JobHeldUser']),
  );
  expect(requests.filter(({ subject }) => subject !== 'task.list')).toEqual([]);
});

const declaredColumns = createQueueFields('mz', String)
  .filter((column) => column[1] !== '' && listTaskFields([column]) !== undefined)
  .map(([, name]) => name);

test.each([
  ['ada', 'ps --all'],
  ['eve', 'ps --all -o wide'],
  ['eve', 'slurm squeue -r'],
  ['ada', 'slurm squeue -S -m,l'],
  ['ada', 'slurm squeue -O COLUMNS'],
])('for %s, %s prints the same as with whole tasks', async (user, text) => {
  const line = text.replace('COLUMNS', declaredColumns.join());
  const { stdout, requests } = await run(user, line);
  expect(requests[0]!.request).toHaveProperty('fields');
  expect(stdout).toBe((await run(user, line, omitFields)).stdout);
});

test('a listing continues at the next leader', async () => {
  const line = 'slurm squeue -o %i,%j,%T';
  const expected = (await run('ada', line)).stdout;
  let count = 0;
  const { stdout } = await run('ada', line, () => {
    if (++count === 2) failOver(users.cluster);
  });
  expect(stdout).toBe(expected);
});

test('code that reads a field does not compile for a task without it', () => {
  expectTypeOf<TaskView>().toExtend<TaskWith<'held' | 'request.labels.a'>>();
  expectTypeOf<TaskWith<'state'>>().not.toHaveProperty('held');
  expectTypeOf<TaskWith<'state'>>().not.toExtend<TaskWith<'state' | 'held'>>();
  expectTypeOf<JobWith>().not.toExtend<JobWith<'expectedStartMs'>>();
  // @ts-expect-error: the label is not among the job's fields.
  expectTypeOf((job: JobWith) => job.label('comment')).toBeFunction();
});

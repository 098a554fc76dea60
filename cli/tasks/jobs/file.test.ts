/** `mesozoo submit -f`, from the bytes of a file to the requests. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { deriveTaskId } from '#actors/framework/tasks/model/identity.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster, FakeTask, taskView } from '../../testing/fake-cluster.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-job-file-'));
afterAll(() => rmSync(directory, { recursive: true }));
const example = readFileSync(new URL('../../../examples/pipeline.yaml', import.meta.url), 'utf8');

async function submit(content: string | Buffer, ...options: string[]) {
  const path = join(directory, 'job.yaml');
  writeFileSync(path, content);
  const cluster = new FakeCluster();
  cluster.replies['task.plan'] = () => ({ never: true, summary: 'too few agents' });
  cluster.replies['task.kill'] = () => ({});
  cluster.replies['task.submit'] = ({ name }) => {
    if (name === 'refused') throw new MesozooError('IDEMPOTENCY_CONFLICT');
    return { taskId: `id-${name}`, state: 'TASK_QUEUED' };
  };
  const result = await cluster.run('submit', '--detach', '-f', path, ...options);
  const sent = (name: string) =>
    cluster.requests.filter(({ subject }) => subject === name).map(({ request }) => request);
  return { ...result, submitted: sent('task.submit'), killed: sent('task.kill') };
}

test.each(['utf8', 'utf16le'] as const)(
  'the example with a byte order mark and CRLF, in %s',
  async (encoding) => {
    const bytes = Buffer.from(`\ufeff${example.replaceAll('\n', '\r\n')}`, encoding);
    const { submitted } = await submit(bytes, '--notify', 'http://hook');
    const [fetch, check, report] = submitted.map((one) =>
      deriveTaskId(String(one.idempotencyKey), 'local'),
    );
    expect(submitted).toMatchObject([
      { name: 'fetch', resources: { mem: 64 }, notify: 'http://hook' },
      { dependsOn: [{ taskId: fetch, elements: 'same' }] },
      { dependsOn: [check] },
      { dependsOn: [{ taskId: report, when: 'ended' }] },
    ]);
  },
);

test.each([
  ['{name: b, command: true}', /command: .*put it in quotes/],
  ['{name: b, command: x, command: y}', /unique at line 3/],
  ['{name: b, command: !not x}', /tag/],
  ['{name: b, command: x}\n---\ntasks: []', /several documents/],
  ['{name: b, command: x, dependsOn: [{task: b, when: failed}]}', /cycle: b → b/],
  ['{name: b, command: x, dependsOn: [{task: a, when: later}]}', /finished/],
  ['{name: b, command: x, dependsOn: [{task: a, elements: same}]}', /"b" is not an array/],
  ['{name: b, command: x, dependsOn: [{task: a, elements: 2-3}]}', /"a" has no element 3/],
  ['{name: b, command: x, deadlineAtMs: 1}', /later time/],
  ['{name: b, command: x, gang: {ranks: 9}}', /"b": gang: too few agents; no task was submitted/],
])('nothing is submitted if the file contains %j', async (task, message) => {
  const result = await submit(`tasks:\n- {name: a, command: x, array: {indices: 1-2}}\n- ${task}`);
  expect(result).toMatchObject({ stderr: expect.stringMatching(message), submitted: [] });
  expect(result.exitCode).not.toBe(0);
});

test('nothing is submitted with --dry-run, or with an option that would be ignored', async () => {
  expect(await submit(example, '--dry-run')).toMatchObject({ exitCode: 0, submitted: [] });
  expect(await submit(example, '--cpus', '2')).toMatchObject({ exitCode: 2, submitted: [] });
});

test('after a rejection, submitted tasks are killed, dependents first', async () => {
  const result = await submit(`${example}  - {name: refused, command: x, dependsOn: [tidy]}`);
  expect(result.killed.map(({ taskId }) => taskId)).toEqual([
    'id-tidy',
    'id-report',
    'id-check',
    'id-fetch',
  ]);
  expect(result.stderr).toContain('all of them were killed');
});

test.each([
  ['a gap', () => ({ data: 'end', offset: 70, size: 73 }), '70 bytes of the stdout'],
  ['no output', () => refuseOutput(), 'cannot read the output'],
])('a job or an array that has finished with %s fails', async (what, readOutput, message) => {
  const path = join(directory, 'job.yaml');
  writeFileSync(path, 'tasks: [{name: a, command: "true"}]');
  const array = ['--array', '1-1', '--', 'true'];
  // A job waits half a minute for an agent that may be restarting.
  for (const options of what === 'a gap' ? [['-f', path], array] : [array]) {
    const cluster = new FakeCluster();
    const task = new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_RUNNING' }));
    task.step('TASK_FINISHED', { exitCode: 0 });
    task.view = { ...task.view, attempt: { ...task.view.attempt!, startedAtMs: 1000 } };
    cluster.replies['task.submit'] = () => ({ taskId: 't1', number: 1, state: 'TASK_QUEUED' });
    cluster.replies['task.list'] = () => ({ tasks: [{ ...task.view, taskId: 't1_1' }] });
    cluster.replies['task.output'] = readOutput;
    expect(await cluster.run('submit', ...options)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining(message),
    });
  }
});

function refuseOutput(): never {
  throw new MesozooError('NO_OUTPUT');
}

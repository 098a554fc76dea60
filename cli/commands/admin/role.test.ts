/** Requests, output and usage errors of `mesozoo role` and `mesozoo policy`. */
import { describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster } from '../../testing/fake-cluster.ts';

const view = (role: string, settings: object = {}, more: object = {}) => ({
  role,
  isSet: true,
  settings: { weight: 1, priority: 0, ...settings },
  guaranteed: { cpus: 2.6666, mem: 2730.5 },
  allocated: { cpus: 1, mem: 512 },
  tasks: 2,
  waiting: 0,
  ...more,
});

test('role ls shows all pages as one table', async () => {
  const cluster = new FakeCluster();
  const bounds = { guarantee: '25%', maximum: 'cpus=4,mem=8G', tasksMax: 10, tasksPerUserMax: 3 };
  cluster.replies['role.list'] = ({ after }) =>
    after === undefined
      ? { roles: [view('default', {}, { allocated: {}, tasks: 0, waiting: 7 })], more: true }
      : { roles: [view('team/a', { weight: 2, ...bounds })], more: false };
  const result = await cluster.run('role', 'ls');
  expect(result.stdout.split('\n').map((line) => line.split(/ {2,}/))).toEqual([
    'ROLE|WEIGHT|PRIORITY|GUARANTEE|EFFECTIVE|MAXIMUM|ALLOCATED|RUNNING|PER USER|WAITING'.split(
      '|',
    ),
    'default|1|0|-|2.67 cpus, 2.7 GiB|-|0 cpus, 0 MiB|0|-|7'.split('|'),
    'team/a|2|0|25%|2.67 cpus, 2.7 GiB|cpus=4,mem=8G|1 cpus, 512 MiB|2 of 10|3|0'.split('|'),
    [''],
  ]);
  expect(result.exitCode).toBe(0);
  expect(cluster.requests.map(({ request }) => request)).toEqual([
    { limit: 500 },
    { limit: 500, after: 'default' },
  ]);
  expect(JSON.parse((await cluster.run('role', 'ls', '--json')).stdout)).toHaveLength(2);
});

describe('role set', () => {
  test('sends time limits in seconds, which role ls shows as durations', async () => {
    const cluster = new FakeCluster();
    const settings = { maximumPerUser: 'gpus=4', timeoutSecondsMax: 604_800 };
    cluster.replies['role.set'] = ({ role }) => ({ role, settings, notes: [] });
    cluster.replies['role.list'] = () => ({ roles: [view('lab', settings)], more: false });
    await cluster.run(
      ...'role set lab --maximum-per-user gpus=4 --timeout-max 7d --timeout-default none'.split(
        ' ',
      ),
    );
    expect(cluster.requests[0]!.request).toEqual({
      role: 'lab',
      ...settings,
      timeoutSecondsDefault: null,
    });
    expect((await cluster.run('role', 'ls')).stdout).toMatch(/USER MAXIMUM +MAX TIME.*gpus=4 +7d/s);
  });

  test('sends the default memory in MiB, which role ls shows as a size', async () => {
    const cluster = new FakeCluster();
    const settings = { memMiBPerCpuDefault: 2048 };
    cluster.replies['role.set'] = ({ role }) => ({ role, settings, notes: [] });
    cluster.replies['role.list'] = () => ({ roles: [view('lab', settings)], more: false });
    await cluster.run('role', 'set', 'lab', '--mem-per-cpu-default', '2g');
    expect(cluster.requests[0]!.request).toEqual({ role: 'lab', ...settings });
    expect((await cluster.run('role', 'ls')).stdout).toMatch(/MEM PER CPU.* 2 GiB/s);
  });

  test('sends only the given settings, prints the result, and writes notes to stderr', async () => {
    const cluster = new FakeCluster();
    cluster.replies['role.set'] = ({ role }) => ({
      role,
      settings: { weight: 2, priority: 0, guarantee: 'cpus=4,mem=8G', tasksMax: 5 },
      notes: ['the current policy, fcfs, ignores "weight"'],
    });
    const options =
      '--weight 2 --guarantee cpus=4,mem=8G --maximum none --priority -3 --tasks-max 5 --force';
    const result = await cluster.run('role', 'set', 'team/a', ...options.split(' '));
    expect(result).toEqual({
      exitCode: 0,
      stdout: 'team/a: weight 2, priority 0, guarantee cpus=4,mem=8G, max tasks 5\n',
      stderr: 'mesozoo: the current policy, fcfs, ignores "weight"\n',
    });
    expect(cluster.requests[0]?.request).toEqual({
      role: 'team/a',
      weight: 2,
      guarantee: 'cpus=4,mem=8G',
      maximum: null,
      priority: -3,
      tasksMax: 5,
      force: true,
    });
  });

  test('exits with 1 and the reason if the master rejects the request', async () => {
    const cluster = new FakeCluster();
    cluster.replies['role.set'] = () => {
      throw new MesozooError('BAD_REQUEST', 'the field "guarantee" is not valid: too much');
    };
    expect(await cluster.run('role', 'set', 'a', '--guarantee', '90%')).toEqual({
      exitCode: 1,
      stdout: '',
      stderr: 'mesozoo: the field "guarantee" is not valid: too much\n',
    });
  });
});

test('role rm', async () => {
  const cluster = new FakeCluster();
  cluster.replies['role.remove'] = ({ role }) => ({ role });
  const result = await cluster.run('role', 'rm', 'batch');
  expect(result).toEqual({ exitCode: 0, stdout: 'Removed the settings of batch\n', stderr: '' });
});

test.each([
  [['policy'], 'policy.get', {}, 'fcfs, strict\n'],
  [['policy', 'drf'], 'policy.set', { policy: 'drf', strict: false }, 'drf\n'],
  [
    ['policy', 'fcfs', '--strict'],
    'policy.set',
    { policy: 'fcfs', strict: true },
    'fcfs, strict\n',
  ],
])('%j asks %s', async (args, subject, request, stdout) => {
  const cluster = new FakeCluster();
  cluster.replies['policy.get'] = () => ({ policy: 'fcfs', strict: true });
  cluster.replies['policy.set'] = (given) => given;
  expect(await cluster.run(...args)).toEqual({ exitCode: 0, stdout, stderr: '' });
  expect(cluster.requests).toEqual([{ subject, request }]);
});

test.each([
  [['role', 'set'], /missing required argument 'role'/],
  [['role', 'set', 'a', '--weight', '0'], /Expected a number from 0.001 to 1000000\./],
  [['role', 'set', 'a', '--weight', 'heavy'], /Expected a number from 0.001/],
  [['role', 'set', 'a', '--weight', ''], /Expected a number from 0.001/],
  [['role', 'set', 'a', '--maximum', 'cpu=4'], /Unknown resource "cpu": write "cpus"\./],
  [['role', 'set', 'a', '--guarantee', 'much'], /Expected an amount such as "cpus=4,mem=8G"/],
  [['role', 'set', 'a', '--tasks-max', '1.5'], /Expected a number of tasks/],
  [['role', 'sett', 'a'], /unknown command 'sett'\n\(Did you mean set\?\)/],
  [['policy', 'fair'], /Allowed choices are fcfs, lrf, capacity, drf\./],
  [['policy', 'drf', '--strict'], /only fcfs can be strict/],
  [['policy', '--strict'], /--strict needs a policy/],
])('%j is a usage error, and sends no request', async (args, message) => {
  const cluster = new FakeCluster();
  const result = await cluster.run(...args);
  expect(result.stderr).toMatch(message);
  expect(result.exitCode).toBe(2);
  expect(cluster.requests).toEqual([]);
});

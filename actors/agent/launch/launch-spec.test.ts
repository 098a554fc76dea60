import { expect, it } from 'vitest';
import { Seal } from '../../shared/auth/seal.ts';
import { launchMessage } from '../testing/world.ts';
import { buildLaunchSpec, getTimeoutMs, parseTask } from './launch-spec.ts';

const MIB = 1024 * 1024;
const seal = new Seal('system:secret');

function processFor(info: object, attemptId = 'n-1.a.1') {
  return buildLaunchSpec(launchMessage(attemptId, { info }), 'host-1', seal);
}

it('a process gets the task’s variables, its identity and host, and nothing of the agent’s environment', () => {
  const started = processFor({
    resources: [{ name: 'ports', type: 'RANGES', ranges: { range: [{ begin: 80, end: 81 }] } }],
    command: {
      shell: true,
      value: 'run $PORT0',
      user: 'nobody',
      environment: { variables: [{ name: 'A', value: '1' }, { name: 'B' }, { name: 'HOSTNAME' }] },
    },
  });
  expect(started).toEqual({
    sandbox: 'n-1.a.1',
    cgroupLimits: { cpus: 0, processesMax: 4096 },
    argv: ['/bin/sh', '-c', 'run $PORT0'],
    user: 'nobody',
    env: {
      PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
      LANG: 'C.UTF-8',
      A: '1',
      B: '',
      HOSTNAME: 'host-1',
      MESOZOO_TASK_ID: 'n-1',
      MESOZOO_ATTEMPT_ID: 'n-1.a.1',
      MESOZOO_PORTS: '80,81',
      PORT0: '80',
      PORT1: '81',
    },
  });
});

it('only the first thousand ports get a variable', () => {
  const ranges = { range: [{ begin: 1025, end: 65_535 }] };
  const { env } = processFor({ resources: [{ name: 'ports', type: 'RANGES', ranges }] });
  expect([env.PORT999, env.PORT1000]).toEqual(['2024', undefined]);
});

it('without a shell the first argument is argv[0], which is dropped', () => {
  const command = { shell: false, value: '/bin/echo', arguments: ['echo', 'a', 'b'] };
  expect(processFor({ command }).argv).toEqual(['/bin/echo', 'a', 'b']);
});

it('a rank of a gang gets the id of the whole task', () => {
  expect(processFor({}, 'n-1.a.1r2').env).toMatchObject({ MESOZOO_TASK_ID: 'n-1' });
});

it("a framework's task gets the task id that the framework chose", () => {
  const { env } = processFor({ task_id: { value: 'a…task' } }, 'fw-0123.a.1');
  expect(env).toMatchObject({ MESOZOO_TASK_ID: 'a…task', MESOZOO_ATTEMPT_ID: 'fw-0123.a.1' });
});

it.each([
  [[], undefined],
  [
    [
      { type: 'RLMT_NOFILE', hard: 64, soft: 32 },
      { type: 'RLMT_AS', soft: 32 * MIB },
    ],
    { openFiles: 64, addressSpaceMiB: 32 },
  ],
  // A framework cannot override it.
  [
    [
      { type: 'RLMT_AS', hard: 2 ** 64 },
      { type: 'RLMT_NOFILE', hard: 1.5 },
      { type: 'RLMT_FSIZE', hard: 5 },
    ],
    { openFiles: 1, fileSizeMiB: 1 },
  ],
])('the rlimits %j become %j', (rlimits, bounds) => {
  expect(processFor({ container: { rlimit_info: { rlimits } } }).limits).toEqual(bounds);
});

it('max_completion_time is in nanoseconds', () => {
  const { info } = launchMessage('a.1', { info: { max_completion_time: { nanoseconds: 5e9 } } });
  expect(getTimeoutMs(info)).toBe(5000);
});

it.each([
  [{ command: undefined }, 'command.value: there is nothing to run'],
  [{ command: { shell: true, value: '' } }, 'command.value: there is nothing to run'],
  [{ command: { value: 5 } }, /^command\.value: .*expected string/],
  [{ container: { rlimit_info: { rlimits: [{ type: 'RLMT_NICE' }] } } }, /rlimits\.0\.type/],
])('a task with %j is rejected with the reason', (info, error) => {
  const read = parseTask(launchMessage('a.1', { info }).info, seal) as { error: string };
  expect(read.error).toEqual(expect.stringMatching(error));
});

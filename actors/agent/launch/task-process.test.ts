import { expect, it } from 'vitest';
import { Seal } from '../../shared/auth/seal.ts';
import { launchOf } from '../testing/world.ts';
import { processOf, readTask, timeoutMsOf } from './task-process.ts';

const MIB = 1024 * 1024;
const seal = new Seal('system:secret');

function processFor(info: object, attemptId = 'n-1.a.1') {
  return processOf(launchOf(attemptId, { info }), 'host-1', seal);
}

it('a process has what its task says, who and where it is, and nothing of the agent’s environment', () => {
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
    bounds: { cpus: 0, processesMax: 4096 },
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

it('of very many ports the first thousand are named', () => {
  const ranges = { range: [{ begin: 1025, end: 65_535 }] };
  const { env } = processFor({ resources: [{ name: 'ports', type: 'RANGES', ranges }] });
  expect([env.PORT999, env.PORT1000]).toEqual(['2024', undefined]);
});

it('without a shell the first argument is argv[0], which the program need not be told', () => {
  const command = { shell: false, value: '/bin/echo', arguments: ['echo', 'a', 'b'] };
  expect(processFor({ command }).argv).toEqual(['/bin/echo', 'a', 'b']);
});

it('a part of a gang is called what the whole task is called', () => {
  expect(processFor({}, 'n-1.a.1r2').env).toMatchObject({ MESOZOO_TASK_ID: 'n-1' });
});

it('a task of a framework is called in its environment what the framework calls it', () => {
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
  // Whatever a framework asks for.
  [
    [
      { type: 'RLMT_AS', hard: 2 ** 64 },
      { type: 'RLMT_NOFILE', hard: 1.5 },
      { type: 'RLMT_FSIZE', hard: 5 },
    ],
    { openFiles: 1, fileSizeMiB: 1 },
  ],
])('bounds %j are %j for the process', (rlimits, bounds) => {
  expect(processFor({ container: { rlimit_info: { rlimits } } }).limits).toEqual(bounds);
});

it('the time that a task may take is in nanoseconds', () => {
  const { info } = launchOf('a.1', { info: { max_completion_time: { nanoseconds: 5e9 } } });
  expect(timeoutMsOf(info)).toBe(5000);
});

it.each([
  [{ command: undefined }, 'command.value: there is nothing to run'],
  [{ command: { shell: true, value: '' } }, 'command.value: there is nothing to run'],
  [{ command: { value: 5 } }, /^command\.value: .*expected string/],
  [{ container: { rlimit_info: { rlimits: [{ type: 'RLMT_NICE' }] } } }, /rlimits\.0\.type/],
])('of a task with %j it says what this version cannot run', (info, problem) => {
  const read = readTask(launchOf('a.1', { info }).info, seal) as { problem: string };
  expect(read.problem).toEqual(expect.stringMatching(problem));
});

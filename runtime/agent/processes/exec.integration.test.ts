import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { ExecExit } from '#actors/ports/exec.ts';
import type { LaunchSpec, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { isGone, readStat } from '../linux/proc.ts';
import { LinuxProcesses } from './processes.ts';

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 });
const task = { sandbox: 'task.1', argv: ['sleep', '600'], env: { PATH: '/usr/bin:/bin' } };

let root: string;
let processes: LinuxProcesses;
let endTask: () => Promise<unknown>;

beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-inside-'));
  processes = new LinuxProcesses(root, silentLog);
  const identity = (await new Promise<object>((done) =>
    processes.launch(task, done),
  )) as ProcessIdentity;
  const ended = new Promise((done) => processes.watch(task.sandbox, identity, done));
  endTask = () => {
    processes.signal(identity, 'SIGKILL');
    return ended;
  };
});
afterEach(async () => {
  await endTask();
  processes.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

function inside(line: string, more: Partial<LaunchSpec> = {}) {
  const heard = { stdout: '', stderr: '' };
  const { promise: end, resolve: ended } = Promise.withResolvers<ExecExit>();
  const command = processes.execInTask(
    { ...task, argv: ['sh', '-c', line], input: 'stream', ...more },
    {
      output: (stream, bytes) => {
        heard[stream] += Buffer.from(bytes).toString();
      },
      drained: () => undefined,
      ended,
    },
  );
  const says = (words: RegExp) =>
    expect.poll(() => heard.stdout, { timeout: 30_000 }).toMatch(words);
  return { command, heard, end, says };
}

it("an exec command has its task's directory, three streams and an exit code", async () => {
  const { command, heard, end } = inside('cat; pwd >/dev/stderr; exit 3');
  command.write(Buffer.from('a\0b'));
  command.end();
  expect(await end).toEqual({ exitCode: 3 });
  expect(heard).toEqual({ stdout: 'a\0b', stderr: expect.stringMatching(/work\/task.1\n$/) });
});

it('the exit is reported even if the command has not read its input', async () => {
  const { command, end } = inside('head -c 1');
  for (let count = 0; count < 20; count++) command.write(Buffer.alloc(100_000));
  expect(await end).toEqual({ exitCode: 0 });
});

it('a launch failure is reported with its cause', async () => {
  expect(await inside('', { argv: ['no-such'], input: undefined }).end).toEqual({ exitCode: 127 });
  expect(await inside('', { directory: '/no/such' }).end).toEqual({
    failure: expect.stringMatching(/directory/),
  });
  await endTask();
  expect(await inside('').end).toEqual({ failure: 'the task has ended' });
});

it.each(['exits', 'is killed', 'loses its task'])(
  'no process remains of a command that %s',
  async (how) => {
    const { command, heard, end, says } = inside('setsid sleep 600 & echo $!; cat');
    await says(/\d\n/);
    if (how === 'exits') command.end();
    else if (how === 'is killed') command.destroy();
    else await endTask();
    expect(await end).toEqual({ exitCode: how === 'exits' ? 0 : 137 });
    expect(isGone(readStat(Number(heard.stdout)))).toBe(true);
  },
);

it('a command whose output is not read can be killed', async () => {
  const { command, end } = inside('touch begun; exec yes');
  command.pause();
  await inside('until [ -f begun ]; do sleep 0.05; done').end;
  command.destroy();
  expect(await end).toEqual({ exitCode: 137 });
});

it('a terminal is resizable and handles Ctrl-C', async () => {
  const { command, end, says } = inside('stty size; read line; stty size; exec cat', {
    input: { columns: 80, rows: 24 },
  });
  await says(/24 80/);
  command.resize({ columns: 99, rows: 33 });
  command.write(Buffer.from('\r'));
  await says(/33 99/);
  // Once from the terminal, once from cat: the shell is gone by then.
  command.write(Buffer.from('ping\r'));
  await says(/ping.*ping/s);
  command.write(Buffer.from('\u0003'));
  expect(await end).toEqual({ exitCode: 130 });
});

it("only as many commands as the task's cpus allow outlast their session, and none starts twice", async () => {
  const open = (digit: string) =>
    inside('echo $$; exec cat', {
      cgroupLimits: { cpus: 0.1 },
      resumption: { id: digit.repeat(32), stdin: 0, stdout: 0, stderr: 0 },
    });
  const startAndDetach = async (digit: string) => {
    const { command, heard, says } = open(digit);
    await says(/\d\n/);
    const wrapper = readStat(Number(heard.stdout))!.parent;
    command.detach!();
    return wrapper;
  };
  const awaitExit = (pid: number) =>
    expect.poll(() => isGone(readStat(pid)), { timeout: 30_000 }).toBe(true);

  const first = await startAndDetach('1');
  await awaitExit(await startAndDetach('2'));
  expect(await open('2').end).toEqual({ failure: expect.stringContaining('for each cpu') });
  expect(await startAndDetach('1')).toBe(first);
  open('1').command.destroy();
  await awaitExit(first);
  expect(await startAndDetach('3')).toBe(await startAndDetach('3'));
});

it('a resumed command takes further input, and skips what is repeated', async () => {
  const open = (stdout: number) =>
    inside('exec cat', { resumption: { id: '1'.repeat(32), stdin: 0, stdout, stderr: 0 } });
  const first = open(0);
  first.command.write(Buffer.from('one\n'));
  await first.says(/one\n/);
  first.command.detach!();
  const second = open('one\n'.length);
  second.command.write(Buffer.from('one\ntwo\n'));
  await second.says(/^two\n$/);
  second.command.destroy();
  await second.end;
});

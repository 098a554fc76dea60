/** Runs real commands through the executor, and compares what is kept with what they print. */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { processExecutor } from '#actors/agent/executors/process.ts';
import { parseTask } from '#actors/agent/launch/launch-spec.ts';
import type { AssignedTask } from '#actors/agent/model/task.ts';
import { type TaskDescription, taskInfo } from '#actors/framework/sdk/task-info.ts';
import type { ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { isGone, readAllStats, readProc, readStat } from '../linux/proc.ts';
import { LinuxProcesses } from '../processes/processes.ts';

const ATTEMPT = 'a.1';
const AWAIT_GO = 'until [ -e go ]; do sleep 0.02; done';
const seal = new Seal('system:secret');
let root: string;
let processes: LinuxProcesses;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-output-'));
  processes = new LinuxProcesses(join(root, 'sandboxes'), silentLog);
});
afterEach(() => {
  processes.close();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

function start(command: string, more: Partial<TaskDescription> = {}): Promise<ProcessIdentity> {
  const on = { agent_id: { value: 'agent' } };
  const description = { id: ATTEMPT, on, resources: NOTHING, command, cwd: root, ...more };
  const info = parseTask(taskInfo(description), seal);
  const task = { attemptId: ATTEMPT, info, executor: 'process' } as AssignedTask;
  const executor = processExecutor(processes, { hostname: 'host-1' }, seal);
  return new Promise((done) => executor.launch(task, (result) => done(result as ProcessIdentity)));
}

const watch = (identity: ProcessIdentity) =>
  new Promise<ProcessEnd>((ended) => processes.watch(ATTEMPT, identity, ended));
const run = async (...args: Parameters<typeof start>) => watch(await start(...args));
const read = (stream: 'stdout' | 'stderr' = 'stdout') =>
  Buffer.from(processes.readOutput(ATTEMPT, stream, 0, 2 ** 24)!.bytes).toString();
const readFile = (name: string) => readFileSync(join(root, name), 'utf8');
const toFile = (path: string) => ({ path, append: false });
const count = (last: number) => Array.from({ length: last }, (_, at) => `${at + 1}\n`).join('');
const go = () => writeFileSync(join(root, 'go'), '');
const until = <Value>(look: () => Value) => vi.waitUntil(look, { timeout: 20_000 });

async function awaitCopier({ pid }: ProcessIdentity) {
  const wrapper = readStat(pid)!.parent;
  const isCopier = (one: { pid: number; parent: number }) =>
    one.parent === wrapper && readProc(`/proc/${one.pid}/cmdline`)?.startsWith('mesozoo-copier');
  return { wrapper, copier: (await until(() => readAllStats().find(isCopier))).pid };
}

describe.each([
  ['the sandbox', {}, read],
  ['named files', { output: { stdout: toFile('stdout'), stderr: toFile('stderr') } }, readFile],
] as const)('output to %s', (_, more, look) => {
  it.each(['', 'sleep 0.4'])('is kept if the command opens it again after %j', async (pause) => {
    const command = `echo 1; echo a >&2; ${pause}
      printf '3\\n2\\n' | sort -o /dev/stdout; echo 4 >/dev/fd/1; echo 5 >/proc/self/fd/1
      echo b >/dev/stderr; echo c | tee /dev/stderr >/dev/null; echo 6; echo d >&2`;
    expect(await run(command, more)).toMatchObject({ exitCode: 0 });
    expect([look('stdout'), look('stderr')]).toEqual([count(6), 'a\nb\nc\nd\n']);
  });

  it('is whole at the end, although a background process keeps the pipe open', async () => {
    expect(await run('setsid sleep 600 & seq 300000', more)).toMatchObject({ exitCode: 0 });
    expect(look('stdout') === count(300_000)).toBe(true);
  });

  it('includes what was still in the pipe when the command was killed', async () => {
    const identity = await start(
      `touch begun; ${AWAIT_GO}; seq 1000; touch printed; sleep 600`,
      more,
    );
    // The prelude needs the copier.
    await vi.waitFor(() => readFile('begun'), { timeout: 20_000 });
    const { copier } = await awaitCopier(identity);
    process.kill(copier, 'SIGSTOP');
    go();
    await vi.waitFor(() => readFile('printed'), { timeout: 20_000 });
    const ended = watch(identity).then(() => look('stdout'));
    processes.signal(identity, 'SIGKILL');
    await until(() => isGone(readStat(identity.pid)));
    process.kill(copier, 'SIGCONT');
    expect(await ended).toBe(count(1000));
  });

  it('is kept while no agent runs', async () => {
    const identity = await start(`${AWAIT_GO}; seq 100000 >/dev/stdout`, more);
    processes.close();
    go();
    await until(() => isGone(readStat(identity.pid)));
    processes = new LinuxProcesses(join(root, 'sandboxes'), silentLog);
    expect(await watch(identity)).toMatchObject({ exitCode: 0 });
    expect(look('stdout') === count(100_000)).toBe(true);
  });

  it('is kept after the wrapper was killed', async () => {
    const identity = await start(`${AWAIT_GO}; seq 100000`, more);
    const { wrapper, copier } = await awaitCopier(identity);
    process.kill(wrapper, 'SIGKILL');
    go();
    expect(await watch(identity)).toMatchObject({ kind: 'vanished' });
    await until(() => isGone(readStat(copier)));
    expect(look('stdout') === count(100_000)).toBe(true);
  });

  it('fails the command if its copier was killed', async () => {
    const identity = await start(`trap "" PIPE; echo ready; ${AWAIT_GO}; echo lost; true`, more);
    await vi.waitFor(() => expect(look('stdout')).toBe('ready\n'), { timeout: 20_000 });
    process.kill((await awaitCopier(identity)).copier, 'SIGKILL');
    go();
    const limitation = { message: expect.stringContaining('Its output is incomplete') };
    expect(await watch(identity)).toMatchObject({ exitCode: 1, limitation });
  });

  it('fails the command beyond its limit on the size of files', async () => {
    const limits = { fileSizeMiB: 1 };
    const end = await run('head -c 3000000 /dev/zero; true', { ...more, limits });
    const limitation = { message: expect.stringContaining('size limit') };
    expect(end).toMatchObject({ exitCode: 1, limitation });
    expect(look('stdout')).toHaveLength(2 ** 20);
  });
});

it.each(['log', 'link'])(
  'two streams to one file, named log and %s, stay in order',
  async (name) => {
    symlinkSync('log', join(root, 'link'));
    const command = 'for n in $(seq 1 2 200); do echo $n; echo $((n + 1)) >/dev/stderr; done';
    await run(command, { output: { stdout: toFile('log'), stderr: toFile(name) } });
    expect(readFile('log')).toBe(count(200));
  },
);

describe('in a terminal', () => {
  const terminal = { rows: 24, columns: 80 };

  it('named files are kept if the command opens them again', async () => {
    const output = { stdout: toFile('out'), stderr: toFile('err') };
    const command = `echo 1; echo a >&2; echo 2 >/dev/stdout; echo b >/dev/stderr
      [ -t 0 ] && echo shown >/dev/tty; ls /proc/self/fd`;
    expect(await run(command, { terminal, output })).toMatchObject({ exitCode: 0 });
    const printed = [readFile('out'), readFile('err'), read()];
    expect(printed).toEqual(['1\n2\n0\n1\n2\n3\n', 'a\nb\n', 'shown\r\n']);
  });

  it('a stream without a file stays on the terminal', async () => {
    const output = { stderr: toFile('err') };
    await run('[ -t 1 ] && echo shown; echo a >&2; echo b >/dev/stderr', { terminal, output });
    expect([readFile('err'), read()]).toEqual(['a\nb\n', 'shown\r\n']);
  });
});

it('a named file is appended to, and may be a device', async () => {
  writeFileSync(join(root, 'log'), 'old\n');
  const output = { stdout: { path: 'log', append: true }, stderr: toFile('/dev/null') };
  await run('echo new >/dev/stdout; echo dropped >&2; ls /proc/self/fd', { output });
  expect([readFile('log'), read('stderr')]).toEqual(['old\nnew\n0\n1\n2\n3\n', '']);
});

it('the copier is not among the processes of the command, and ends with it', async () => {
  const identity = await start('exec sleep 600');
  const { copier } = await awaitCopier(identity);
  expect(processes.usage(identity)?.processes).toBe(1);
  processes.signal(identity, 'SIGTERM');
  expect(await watch(identity)).not.toHaveProperty('limitation');
  expect(readStat(copier)).toBeUndefined();
});

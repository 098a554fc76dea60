/**
 * Tests of the process, sandbox and container executors without a cluster, beyond those in
 * conformance.system.test.ts.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { getRecordPath, listRuns } from '#runtime/agent/sandbox/layout.ts';
import { RESOURCES, type Running } from './agent.ts';
import {
  type ExecutorFixture,
  eventually,
  findProcessesWith,
  findTaskProcesses,
  NOBODY,
  WAIT,
} from './fixture.ts';

const nothing = () => undefined;
const unheard = { data: nothing, ended: nothing, drained: nothing, closed: nothing };

export function testCommands(at: ExecutorFixture): void {
  it('replaces a file, and signals the server but neither its shell nor its children', async () => {
    const server = `trap "cat settings" HUP; ${WAIT}`;
    const running = await at.start(`cd "$MESOS_SANDBOX"; sh -c '${server}' && exit 7`, {
      user: 'nobody',
    });
    const { task } = running;
    const files = [{ path: 'settings', data: 'new', signal: 'SIGHUP' } as const];
    expect(at.agent.processes.replaceFiles(task.attemptId, files)).toBeUndefined();
    await eventually(() => at.agent.output(task)).toBe('ready\nnew');
    expect(statSync(at.agent.getPath(task, 'settings')).uid).toBe(NOBODY);
    at.agent.processes.replaceFiles(task.attemptId, files);
    at.release(running);
    expect(await running.ended).toMatchObject({ exitCode: 7 });
    expect(at.agent.output(task)).toBe('ready\nnew');
  });

  it('passes the environment, keeps both outputs, and reports the exit code', async () => {
    const end = await at.run('echo "$A" $PORT0; ulimit -n >&2; cat; touch "$(mktemp)" && exit 7', {
      env: { A: 'two\nlines' },
      limits: { openFiles: 99 },
      resources: { ...RESOURCES, ports: [[31_000, 31_000]] },
    });
    expect(end).toMatchObject({ exitCode: 7, stdout: 'two\nlines 31000\n', stderr: '99\n' });
  });

  it("runs as the task's account, in its directory, and writes to its output files", async () => {
    const end = await at.run('id -u; pwd >&2; touch made "$MESOS_SANDBOX/too"', {
      user: 'nobody',
      cwd: at.directory,
      umask: '027',
      output: { stdout: { path: 'a/out', append: false }, stderr: { path: 'err', append: false } },
    });
    expect(end).toMatchObject({ exitCode: 0, stdout: '', stderr: '' });
    expect([at.read('a/out'), at.read('err')]).toEqual([`${NOBODY}\n`, `${at.directory}\n`]);
    for (const name of ['made', 'a/out'])
      expect(statSync(join(at.directory, name))).toMatchObject({ uid: NOBODY, mode: 0o100640 });
  });

  it.each([false, true])(
    'keeps output that is opened again; in a named file: %s',
    async (isNamed) => {
      const output = isNamed ? { stdout: { path: 'out', append: false } } : undefined;
      const command = 'echo 1; echo 2 >/dev/stdout; echo a >&2; echo b >/dev/stderr; echo 3';
      const end = await at.run(command, { user: 'nobody', cwd: at.directory, output });
      expect(end).toMatchObject({ exitCode: 0, stderr: 'a\nb\n' });
      expect(isNamed ? at.read('out') : end.stdout).toBe('1\n2\n3\n');
    },
  );

  it.each([
    ['trap "" TERM', 'SIGTERM', true],
    ['true', 'SIGUSR1', true],
    ['trap true TERM', 'SIGTERM', undefined],
    ['trap true USR1', 'SIGUSR1', undefined],
  ] as const)('after `%s`, %s leaves a command unaffected: %s', async (trap, signal, expected) => {
    const wait = 'echo ready; until [ -e "$MESOS_SANDBOX/go" ]; do sleep 0.05; done';
    const running = await at.start(`${trap}; ${wait}`);
    const { executor, processes } = at.agent;
    executor.trackStop!(running.handle);
    if (signal === 'SIGTERM') executor.terminate!(running.handle, signal);
    else executor.signal(running.handle, signal, 'handlers');
    // A container's signals are sent asynchronously. The verdict must survive a restart.
    await setImmediate();
    processes.close();
    at.agent.open();
    const { ended } = at.agent.adopt(running);
    at.agent.executor.terminate!(running.handle, signal === 'SIGTERM' ? signal : 'SIGWINCH');
    at.release(running);
    const end = await ended;
    expect(end).toMatchObject({ exitCode: 0 });
    expect(end.kind === 'exited' && end.isUnaffected).toBe(expected);
  });

  it('counts no signal after the tracking of a stop has ended', async () => {
    const running = await at.start('echo ready; sleep 600');
    const { executor } = at.agent;
    executor.trackStop!(running.handle);
    executor.endStopTracking!(running.handle);
    executor.terminate!(running.handle, 'SIGTERM');
    expect(await running.ended).toMatchObject({ isUnaffected: true });
  });

  it('opens no output that the account may not write', async () => {
    const output = { stdout: { path: join(at.rootDirectory, 'out'), append: false } };
    const end = await at.run('echo ran >&2', { user: 'nobody', output });
    expect(end).toMatchObject({ exitCode: 1, stderr: expect.stringMatching(/with free space\n$/) });
  });

  it('distinguishes a missing program from one that is not executable', async () => {
    writeFileSync(join(at.directory, 'text'), '');
    const run = (program: string) => at.run(undefined, { argv: [program], cwd: at.directory });
    expect(await run('./none')).toMatchObject({ exitCode: 127 });
    expect(await run('./text')).toMatchObject({ exitCode: 126 });
  });

  it('streams a megabyte in and out, and passes on the end of input', async () => {
    const { task, ended } = await at.agent.start(at.task('cat; echo end', { stdin: 'stream' }));
    const lines = Array.from({ length: 150_000 }, (_, line) => `${line}\n`).join('');
    const pipe = at.agent.processes.openInput(task.attemptId, unheard)!;
    pipe.write(Buffer.from(lines));
    pipe.end();
    expect(await ended).toMatchObject({ exitCode: 0 });
    expect(at.agent.output(task) === `${lines}end\n`).toBe(true);
  });

  it('provides a resizable terminal in which Ctrl-C reaches only the command', async () => {
    const { task, handle, ended } = await at.start(
      'trap "exit 4" INT; echo ready; while :; do stty size; sleep 0.05; done',
      { terminal: { columns: 90, rows: 30 } },
    );
    await eventually(() => at.agent.output(task)).toContain('30 90\r\n');
    at.agent.executor.resize(handle, { columns: 70, rows: 20 });
    await eventually(() => at.agent.output(task)).toContain('20 70\r\n');
    const pipe = at.agent.processes.openInput(task.attemptId, unheard)!;
    pipe.write(Buffer.from('\x03'));
    expect(await ended).toMatchObject({ exitCode: 4 });
    pipe.destroy();
  });

  it('reports the exit code of a shell in a terminal', async () => {
    const overrides = {
      argv: ['sh', '-ic', 'sleep 0; exit 5'],
      terminal: { columns: 90, rows: 30 },
    };
    expect(await at.run(undefined, overrides)).toMatchObject({
      exitCode: 5,
      stdout: expect.not.stringContaining('tty'),
    });
  });

  it('signals only the command, measures usage, and kills a command that ignores SIGTERM', async () => {
    const running = await at.start(`trap "echo told" USR1; trap "" TERM; ${WAIT}`);
    const { executor } = at.agent;
    executor.signal(running.handle, 'SIGTERM');
    executor.signal(running.handle, 'SIGUSR1', 'command');
    await eventually(() => at.agent.output(running.task)).toContain('told');
    await eventually(() => executor.usage(running.handle)?.memBytes).toBeGreaterThan(0);
    executor.signal(running.handle, 'SIGKILL');
    expect(await running.ended).toMatchObject({ signal: 'SIGKILL' });
    expect(executor.usage(running.handle)).toBeUndefined();
    await eventually(() => findTaskProcesses(running)).toEqual([]);
  });

  it('lets a server save its work after the shell around it has died of SIGTERM', async () => {
    const server =
      'trap "sleep 0.3; echo saved; exit" TERM; echo ready; while :; do sleep 0.05; done';
    const { task, handle, ended } = await at.start(`sh -c '${server}'; true`);
    at.agent.executor.signal(handle, 'SIGTERM');
    expect(await ended).toMatchObject({ signal: 'SIGTERM' });
    expect(at.agent.output(task)).toBe('ready\nsaved\n');
  });

  it('sends a stop signal to the server below a shell, whose worker finishes', async () => {
    const server =
      'trap "touch $MESOS_SANDBOX/go; wait; echo saved; exit" TERM; (sh -c "$JOB"; echo done) & wait';
    const { task, handle, ended } = await at.start(`sh -c '${server}'; echo next`, {
      env: { JOB: `${WAIT}; sleep 0.3` },
    });
    at.agent.executor.terminate!(handle, undefined);
    await ended;
    expect(at.agent.output(task)).toBe('ready\ndone\nsaved\n');
  });

  it('sends a warning only to the topmost handler, and drops one that no process handles', async () => {
    const program = 'trap "echo warned" USR1; sh -c "$JOB" & wait; wait $!; echo worker $?';
    const running = await at.start(`sh -c '${program}'; true`, { env: { JOB: WAIT } });
    at.agent.executor.signal(running.handle, 'SIGUSR2', 'handlers');
    at.agent.executor.signal(running.handle, 'SIGUSR1', 'handlers');
    await eventually(() => at.agent.output(running.task)).toContain('warned');
    at.release(running);
    expect(await running.ended).toMatchObject({ exitCode: 0 });
    expect(at.agent.output(running.task)).toBe('ready\nwarned\nworker 0\n');
  });

  it('has the kernel kill the task and its exec commands before the agent', async () => {
    const look = 'cat /proc/self/oom_score_adj';
    const running = await at.start(`${look} >&2; ${WAIT}`);
    const seen = at.agent.exec(running, look);
    await seen.ended;
    at.release(running);
    for (const text of [seen.output.stdout, at.agent.output(running.task, 'stderr')])
      expect(Number(text)).toBeGreaterThanOrEqual(250);
    await running.ended;
  });

  it("runs exec commands, which share the task's view and can be killed separately", async () => {
    const look = `id -u; pwd; echo $A; cat "\${TMPDIR:?}/note"
      grep CapEff /proc/self/status; readlink /proc/self/ns/pid; grep -E "memory|^0:" /proc/self/cgroup`;
    const running = await at.start(`echo noted >"\${TMPDIR:?}/note"; ${look}; ${WAIT}`, {
      env: { A: 'a' },
      cwd: at.directory,
    });
    const seen = at.agent.exec(running, `${look}; cat; echo err >&2; exit 3`);
    seen.command.write(Buffer.from('ready\n'));
    seen.command.end();
    expect(await seen.ended).toEqual({ exitCode: 3 });
    expect(seen.output).toEqual({ stdout: at.agent.output(running.task), stderr: 'err\n' });
    expect(await at.agent.exec(running, 'cat; exit 1', { isSilent: true }).ended).toEqual({
      exitCode: 1,
    });

    const signalled = at.agent.exec(
      running,
      'trap "exit 7" TERM; echo up; while :; do sleep 0.05; done',
    );
    await eventually(() => signalled.output.stdout).toBe('up\n');
    signalled.command.signal('SIGTERM');
    expect(await signalled.ended).toEqual({ exitCode: 7 });

    const env = { MARK: running.task.attemptId };
    const hanging = at.agent.exec(running, 'while :; do stty size; sleep 0.05; done', {
      env,
      terminal: { columns: 90, rows: 30 },
    });
    await eventually(() => hanging.output.stdout).toContain('30 90');
    hanging.command.destroy();
    await hanging.ended;
    await eventually(() => findProcessesWith(`MARK=${env.MARK}`)).toEqual([]);
    at.release(running);
    expect(await running.ended).toMatchObject({ exitCode: 0 });
    expect(await at.agent.exec(running, 'true').ended).toHaveProperty('failure');
  });

  it('kills daemonized processes', async () => {
    const running = await at.start(`setsid sh -c 'echo left; sleep 600' & ${WAIT}`);
    await eventually(() => at.agent.output(running.task)).toContain('left');
    at.release(running);
    expect(await running.ended).toMatchObject({ exitCode: 0 });
    await eventually(() => findTaskProcesses(running)).toEqual([]);
  });

  it('kills a task that exceeds its memory, and reports the limit', async () => {
    const end = await at.run('exec dd if=/dev/zero of=/dev/null bs=300M count=1');
    const message = expect.stringContaining('128 MiB');
    expect(end).toMatchObject({
      limitation: { reason: 'REASON_CONTAINER_LIMITATION_MEMORY', message },
    });
  });
}

export function testRecovery(at: ExecutorFixture): void {
  it('recovers running and finished tasks, with output and exit code', async () => {
    const start = (code: number) => at.start(`${WAIT}; echo later; exit ${code}`);
    const [early, late] = await Promise.all([start(5), start(6)]);
    at.agent.processes.close();
    at.release(early);
    await eventually(() => findTaskProcesses(early)).toEqual([]);
    at.agent.open();
    expect(at.agent.executor.find(late.task.attemptId)).toEqual(late.handle);
    const ends = [early, late].map((one) => at.agent.adopt(one).ended);
    await at.agent.removeOrphans();
    at.release(late);
    expect(await Promise.all(ends)).toMatchObject([{ exitCode: 5 }, { exitCode: 6 }]);
    expect(at.agent.output(early.task)).toBe('ready\nlater\n');
    // Simulates an agent that is killed before it journals the exit.
    at.agent.processes.close();
    at.agent.open();
    expect(await at.agent.adopt(late).ended).toMatchObject({ exitCode: 6 });
  });

  it.each(['topmost', 'command', 'all'] as const)(
    'sends no second stop signal after a restart: %s',
    async (to) => {
      const running = await at.start(`trap "echo signalled" TERM; ${WAIT}; sleep 0.3`);
      at.agent.executor.terminate!(running.handle, 'SIGTERM', to);
      await eventually(() => at.agent.output(running.task)).toContain('signalled');
      at.agent.processes.close();
      at.agent.open();
      const { handle, ended } = at.agent.adopt(running);
      at.agent.executor.terminate!(handle, 'SIGTERM', to);
      at.release(running);
      await ended;
      expect(at.agent.output(running.task)).toBe('ready\nsignalled\n');
    },
  );

  it("does not signal an unrelated process that reuses a finished task's pid", async () => {
    const running: Running = await at.agent.start(at.task('sleep 0.05; exit 2'));
    await running.ended;
    at.agent.processes.close();
    const stranger = spawn('sleep', ['600'], { detached: true });
    const exit = once(stranger, 'exit');
    at.agent.open();
    const { handle, ended } = at.agent.adopt(withPid(at, running, stranger.pid!));
    at.agent.executor.signal(handle, 'SIGUSR1', 'command');
    at.agent.executor.signal(handle, 'SIGKILL');
    expect(await ended).toMatchObject({ exitCode: 2 });
    expect(at.agent.executor.usage(handle)).toBeUndefined();
    stranger.kill('SIGTERM');
    expect(await exit).toEqual([null, 'SIGTERM']);
  });
}

/**
 * Pid reuse cannot be forced while other processes fork, so all records are rewritten to the
 * unrelated pid.
 */
function withPid(at: ExecutorFixture, running: Running, pid: number): Running {
  const sandbox = at.agent.getPath(running.task, `../../${running.task.attemptId}`);
  const claim = getRecordPath(listRuns(sandbox)[0]!, 'started');
  const note = readlinkSync(claim).replace(/^\d+/, String(pid));
  rmSync(claim);
  symlinkSync(note, claim);
  const ofEngine = at.agent.getPath(running.task, '../container/started');
  if (existsSync(ofEngine)) writeFileSync(ofEngine, JSON.stringify({ pid }));
  return { ...running, handle: { ...running.handle, pid } };
}

/** Tests for the executors that isolate the file system. */
export function testIsolation(at: ExecutorFixture): void {
  it('shows host and sandbox mounts, and no other files or processes', async () => {
    writeFileSync(join(at.directory, 'file'), 'seen\n', { mode: 0o644 });
    const mounts = [
      { source: at.directory, target: '/in', readOnly: true },
      { source: 'kept/here', target: '/out' },
    ];
    const task = at.task(
      `cat /in/file >/out/copy; touch /in/new && echo wrote; ls -d ${at.rootDirectory} /proc/${process.pid}; grep -c eth /proc/net/dev`,
      { container: { mounts, network: 'none' } },
    );
    expect(await at.agent.run(task)).toMatchObject({ stdout: '0\n' });
    expect(readFileSync(at.agent.getPath(task, 'kept/here/copy'), 'utf8')).toBe('seen\n');
  });

  it('rejects a missing or inaccessible mount source, and leaves nothing behind', async () => {
    const hidden = join(at.rootDirectory, 'closed/open');
    mkdirSync(hidden, { recursive: true, mode: 0o700 });
    for (const source of [join(at.directory, 'none'), hidden]) {
      const mounts = [{ source, target: '/in', readOnly: true }];
      expect(
        await at.agent.launch(at.task('true', { user: 'nobody', container: { mounts } })),
      ).toEqual({
        reason: 'REASON_CONTAINER_LAUNCH_FAILED',
        failure: expect.stringContaining(`${source} cannot be mounted`),
      });
    }
    expect(at.agent.processes.listSandboxes()).toEqual([]);
  });

  it('mounts nothing through a link that leads out of the sandbox', async () => {
    const task = at.task('echo ran', {
      container: { mounts: [{ source: 'link', target: '/in' }] },
    });
    mkdirSync(at.agent.getPath(task, ''), { recursive: true });
    symlinkSync(at.rootDirectory, at.agent.getPath(task, 'link'));
    expect(await at.agent.run(task)).toMatchObject({
      exitCode: 1,
      stdout: '',
      stderr: expect.stringContaining('leads out'),
    });
  });

  it('shows only the assigned GPUs', async () => {
    const [own, other] = ['nvidia0', 'nvidia1'].map((name) => join(at.rootDirectory, name));
    // The fake GPUs are /dev/zero and /dev/full.
    execFileSync('sh', ['-c', `mknod -m 666 ${own} c 1 5; mknod -m 666 ${other} c 1 7`]);
    const gpus = {
      assigned: [{ id: 'GPU-0', index: 0, deviceNode: own }],
      closedNodes: [other!],
      sharedNodes: [],
    };
    const task = at.task('echo /dev/nvidia* $CUDA_VISIBLE_DEVICES; head -c 3 /dev/nvidia0 | wc -c');
    expect(await at.agent.run({ ...task, gpus })).toMatchObject({
      stdout: '/dev/nvidia0 0\n3\n',
    });
  });
}

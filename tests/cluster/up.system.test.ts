/**
 * `mesozoo up` (`npm start`) and `mesozoo down` as a user runs them: their output and their
 * processes.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connect, RequestStrategy } from 'nats';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { inboxPrefixes } from '#protocol/nats/subjects.ts';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { findOrphans, stopOrphans } from '#supervisor/children/orphans.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { isAlive, signalProcess } from '#supervisor/core/process-identity.ts';
import { reservePortOffset } from '../support/nats-server.ts';
import { pause, requestJson } from './harness.ts';

const entry = fileURLToPath(new URL('../../cli/launcher/mesozoo.mjs', import.meta.url));
const TIMEOUT_MS = 120_000;

class RunningCommand {
  readonly child: ChildProcess;
  readonly exit: Promise<number | null>;
  output = '';

  constructor(args: readonly string[]) {
    this.child = spawn(process.execPath, [entry, ...args], { stdio: ['ignore', 'pipe', 'pipe'] });
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.on('data', (data: Buffer) => {
        this.output += data.toString();
      });
    this.exit = new Promise((resolve) => this.child.on('close', (code) => resolve(code)));
  }

  /** Waits until the output matches. Rejects if the command exits first. */
  async waitForOutput(pattern: RegExp | string): Promise<void> {
    let ended = false;
    void this.exit.then(() => {
      ended = true;
    });
    while (!this.output.match(pattern)) {
      if (ended) throw new Error(`the command exited without printing ${pattern}:\n${this.output}`);
      await pause(20);
    }
  }
}

let directory: string;
let portOffset: number;
let natsUrl: string;
const runs: RunningCommand[] = [];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-up-'));
  portOffset = await reservePortOffset(3, [4222, 5050, 5150, 5250]);
  natsUrl = `nats://127.0.0.1:${4222 + portOffset}`;
});
afterEach(async () => {
  for (const run of runs.splice(0)) run.child.kill('SIGKILL');
  const data = new DataDirectory(directory);
  const { supervisor, children } = data.readProcesses();
  if (supervisor !== undefined) signalProcess(supervisor, 'SIGKILL');
  await stopOrphans(findOrphans({ children }), 'requeueTasks');
  rmSync(directory, { recursive: true, force: true });
});

function mesozoo(...args: string[]): RunningCommand {
  const run = new RunningCommand(args);
  runs.push(run);
  return run;
}
function up(...args: string[]): RunningCommand {
  return mesozoo('up', '--data', directory, '--port-offset', String(portOffset), ...args);
}
function getChildPid(name: string): number {
  const record = new DataDirectory(directory)
    .readProcesses()
    .children.find((each) => each.name === name);
  if (record === undefined) throw new Error(`no ${name}`);
  return record.pid;
}
/** Returns the ids of the coords that accept client requests. */
async function listServingCoords(): Promise<number[]> {
  const { master } = new DataDirectory(directory).loadSecrets();
  const client = await connect({
    servers: natsUrl,
    user: 'master',
    pass: master,
    inboxPrefix: inboxPrefixes.master,
  });
  const replies = await client.requestMany('mz.quorum.state', '{}', {
    strategy: RequestStrategy.Count,
    maxMessages: 3,
    maxWait: 30_000,
  });
  const serving: number[] = [];
  for await (const reply of replies) {
    const { id, isServing } = reply.json<{ id: number; isServing: boolean }>();
    if (isServing) serving.push(id);
  }
  await client.close();
  return serving.sort();
}
async function request(subject: string, body: object): Promise<Record<string, unknown>> {
  const client = await connect({ servers: natsUrl });
  try {
    return await requestJson(client, subject, body, 10_000);
  } finally {
    await client.close();
  }
}
async function getTaskState(taskId: unknown): Promise<unknown> {
  return (await request('mz.task.get', { taskId })).state;
}
async function submitSleep(): Promise<unknown> {
  const { taskId } = await request('mz.task.submit', {
    name: 'long',
    command: 'sleep 300',
    resources: { cpus: 0.1, mem: 16 },
  });
  while ((await getTaskState(taskId)) !== 'TASK_RUNNING') await pause(50);
  return taskId;
}

describe('mesozoo up', () => {
  it(
    'reports the leaders, runs the example, suggests commands, and shuts down in order on Ctrl-C',
    async () => {
      const run = up();
      await run.waitForOutput('Ctrl-C to stop');
      for (const pattern of [
        /✓ NATS +nats-server \d+\.\d+\.\d+ at nats:\/\/127\.0\.0\.1:\d+/,
        /✓ coords +3 running, coord-[123] is the leader/,
        /✓ masters +2 running, master-[12] is the leader \(epoch \d+\)/,
        /✓ agents +1 registered/,
        /Ready after \d+\.\d s/,
        /combine +blocked/,
        /report +\| Hello from mesozoo/,
        /report +finished/,
        /npx mesozoo submit --nats nats\S+ -- 'echo "hello from \$\(hostname\), in \$PWD"'/,
      ])
        expect(run.output).toMatch(pattern);
      const { children } = new DataDirectory(directory).readProcesses();
      expect(children.map(({ name }) => name).sort()).toEqual(
        'agent-1 coord-1 coord-2 coord-3 master-1 master-2 nats'.split(' '),
      );

      const second = up();
      expect(await second.exit).toBe(1);
      expect(second.output).toContain('running from');

      await submitSleep();
      run.child.kill('SIGINT');
      expect(await run.exit).toBe(0);
      expect(run.output).toMatch(
        /stopping 1 agent\n[\s\S]*stopping 2 masters[\s\S]*stopping 3 coords[\s\S]*stopping NATS[\s\S]*start again[\s\S]*✓ stopped/,
      );
      expect(children.filter(isAlive)).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    'stops the orphans of a killed supervisor, and recovers znodes and running tasks',
    async () => {
      const first = up('--no-example');
      await first.waitForOutput('Ctrl-C to stop');
      await request('mz.znode.create', { path: '/kept', data: 'yes' });
      const taskId = await submitSleep();
      const { children } = new DataDirectory(directory).readProcesses();
      first.child.kill('SIGKILL');
      await first.exit;
      expect(children.every(isAlive)).toBe(true);

      const again = up('--no-example');
      await again.waitForOutput('Ctrl-C to stop');
      expect(again.output).toContain(
        'stopping orphaned processes of a previous run: nats, coord-1',
      );
      expect(children.filter(isAlive)).toEqual([]);
      expect(await request('mz.znode.get', { path: '/kept', linearizable: true })).toMatchObject({
        data: 'yes',
      });
      expect(await getTaskState(taskId)).toBe('TASK_RUNNING');
      await request('mz.task.kill', { taskId, graceSeconds: 0 });
      while ((await getTaskState(taskId)) !== 'TASK_KILLED') await pause(50);
    },
    TIMEOUT_MS,
  );

  it(
    "reports a child's exit with its status and log file, and restarts the child",
    async () => {
      const run = up('--no-example', '--agents', '1', '--masters', '1');
      await run.waitForOutput('Ctrl-C to stop');
      const pid = getChildPid('coord-2');
      process.kill(pid, 'SIGKILL');
      await run.waitForOutput(
        /coord-2 exited: SIGKILL; restarting in 0\.25 s; log: .*coord-2\.log/,
      );
      await run.waitForOutput(/✓ recovered +after \d+\.\d s: coords 3 running/);
      expect(getChildPid('coord-2')).not.toBe(pid);
      expect(await listServingCoords()).toEqual([1, 2, 3]);

      // Close the pipe, as when the terminal was closed.
      const { children } = new DataDirectory(directory).readProcesses();
      run.child.stdout?.destroy();
      run.child.kill('SIGHUP');
      expect(await run.exit).toBe(0);
      expect(children.filter(isAlive)).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    'publishes the statecharts of its children and its host to mesozoo inspect',
    async () => {
      const run = up('--no-example', '--coords', '1', '--masters', '2');
      await run.waitForOutput('Ctrl-C to stop');
      const inspect = mesozoo('inspect', '--nats', natsUrl);
      await inspect.waitForOutput(/host\.\S+ .*joined\.up/);
      for (const name of ['nats', 'coord-1', 'master-2', 'agent-1'])
        await inspect.waitForOutput(new RegExp(`child\\.${name} .*running`));
      process.kill(getChildPid('master-2'), 'SIGKILL');
      await inspect.waitForOutput(
        /child\.master-2 .*backingOff[\s\S]*child\.master-2 .*running\.recent/,
      );
    },
    TIMEOUT_MS,
  );

  it.each(['master-2', 'agent-1'])(
    'does not report recovery before the restarted %s responds',
    async (name) => {
      const run = up('--no-example', '--coords', '1', '--agents', '1', '--masters', '2');
      await run.waitForOutput('Ctrl-C to stop');
      const oldPid = getChildPid(name);
      const listChildren = () => new DataDirectory(directory).readProcesses().children;
      const successor = () =>
        listChildren().find((record) => record.name === name && record.pid !== oldPid);
      const log = new DataDirectory(directory).logPath(name);
      const countStarts = () => readFileSync(log, 'utf8').split('"started"').length - 1;
      while (countStarts() === 0) await pause(20);
      process.kill(oldPid, 'SIGKILL');
      while (successor() === undefined) await pause(2);
      process.kill(getChildPid(name), 'SIGSTOP');
      await pause(1500);
      // On a busy host the new process may have started before it was paused.
      expect(run.output.includes('✓ recovered') && countStarts() === 1).toBe(false);
      process.kill(getChildPid(name), 'SIGCONT');
      await run.waitForOutput(/✓ recovered .*masters 2 running/);
    },
    TIMEOUT_MS,
  );

  it(
    'keeps running when processes.json cannot be written, and writes it as soon as possible',
    async () => {
      const run = up('--no-example', '--coords', '1', '--agents', '1', '--masters', '1');
      await run.waitForOutput('Ctrl-C to stop');
      const pid = getChildPid('master-1');
      // Simulate a full disk: the temporary file cannot be opened.
      const obstacle = join(directory, 'processes.json.new');
      mkdirSync(obstacle);
      process.kill(pid, 'SIGKILL');
      await run.waitForOutput(/master-1 exited: SIGKILL; restarting/);
      await run.waitForOutput(/cannot record the running processes in .*EISDIR/);
      await run.waitForOutput(/✓ recovered/);
      rmdirSync(obstacle);
      while (getChildPid('master-1') === pid) await pause(50);
      const { children } = new DataDirectory(directory).readProcesses();
      expect(children.every(isAlive)).toBe(true);
      run.child.kill('SIGINT');
      expect(await run.exit).toBe(0);
      expect(children.filter(isAlive)).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    'starts no further process after Ctrl-C during startup',
    async () => {
      const run = up('--no-example', '--detach');
      const data = new DataDirectory(directory);
      while (data.readProcesses().supervisor === undefined) await pause(1);
      const { supervisor } = data.readProcesses();
      if (supervisor !== undefined) signalProcess(supervisor, 'SIGINT');
      expect(await run.exit).toBe(0);
      expect(run.output).not.toContain('Ready');
      expect(findOrphans(data.readProcesses())).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    'runs in the background with --detach, and "mesozoo down" stops it',
    async () => {
      const start = up('--detach', '--no-example', '--coords', '1', '--agents', '1');
      expect(await start.exit).toBe(0);
      expect(start.output).toContain('Ready after');
      const data = new DataDirectory(directory);
      const { supervisor, children } = data.readProcesses();
      expect(supervisor !== undefined && isAlive(supervisor)).toBe(true);
      expect(await request('mz.cluster.state', {})).toMatchObject({ cluster: 'mz' });
      const taskId = await submitSleep();
      const down = mesozoo('down', '--data', directory);
      expect(await down.exit).toBe(0);
      expect(down.output).toContain('1 running task was stopped');
      expect(children.filter(isAlive)).toEqual([]);
      expect(readFileSync(data.logPath('supervisor'), 'utf8')).toContain('✓ stopped');
      const again = mesozoo('down', '--data', directory);
      expect(await again.exit).toBe(0);
      expect(again.output).toContain('Nothing is running');
      expect(await up('--detach', '--no-example', '--coords', '1', '--agents', '1').exit).toBe(0);
      await expect
        .poll(() => request('mz.task.get', { taskId }), { timeout: TIMEOUT_MS })
        .toMatchObject({ state: 'TASK_RUNNING', attempts: 2 });
    },
    TIMEOUT_MS,
  );

  it(
    '"mesozoo down" lets a task save, and fails while it cannot stop one',
    async () => {
      const start = () => up('--detach', '--no-example', '--coords', '1', '--agents', '1').exit;
      expect(await start()).toBe(0);
      const events = join(directory, 'events');
      const reply = await request('mz.task.submit', {
        name: 'saver',
        command: `exec >> ${events}; trap 'echo warned' USR1; trap 'sleep 4; echo saved; exit' TERM; echo began; while :; do sleep 1 & wait; done`,
        timeoutWarning: { signal: 'SIGUSR1', beforeSeconds: 1 },
        killGraceSeconds: 600,
      });
      expect(reply).not.toHaveProperty('error');
      const awaitEvents = (text: string) =>
        expect.poll(() => tryReadText(events), { timeout: TIMEOUT_MS / 2 }).toBe(text);
      await awaitEvents('began\n');
      const down = mesozoo('down', '--data', directory);
      expect(await down.exit).toBe(0);
      expect(down.output).toContain('task 1 has up to 600 s to exit');
      await awaitEvents('began\nwarned\nsaved\n');

      expect(await start()).toBe(0);
      await awaitEvents('began\nwarned\nsaved\nbegan\n');
      // No agent can start without its state, so none stops the task.
      const state = join(directory, 'agent-1', 'state');
      renameSync(state, `${state}.away`);
      writeFileSync(state, '');
      process.kill(getChildPid('agent-1'), 'SIGKILL');
      const failed = mesozoo('down', '--data', directory);
      expect(await failed.exit).toBe(1);
      expect(failed.output).toContain('✗ tasks of agent-1 may still be running');
      expect(failed.output).not.toContain('✓ stopped');
      rmSync(state);
      renameSync(`${state}.away`, state);
      expect(await mesozoo('down', '--now', '--data', directory).exit).toBe(0);
    },
    TIMEOUT_MS,
  );

  it(
    'keeps the options of a start that became ready, and no variable',
    async () => {
      const data = new DataDirectory(directory);
      const run = async (exitCode: number, line: string) => {
        const command = mesozoo(...line.split(' '), '--data', directory);
        expect(await command.exit, command.output).toBe(exitCode);
        return command.output;
      };
      const start = 'up --detach --no-example';
      await run(
        0,
        `${start} --coords 1 --masters 1 --port-offset ${portOffset} --health-check /bin/false --log-level debug`,
      );
      expect(await run(1, `${start} --agents 2`)).toContain('No setting was changed');
      await run(0, 'down');
      expect(await run(1, `${start} --health-check /bin/flase`)).toContain('cannot be run');
      expect(await run(1, `${start} --agents 2 --coords 3`)).toContain('1 coords, not 3');
      expect(await run(1, 'doctor')).toContain(`${4222 + portOffset}`);

      expect(await run(0, `${start} --unset log-level`)).toMatch(
        /Settings: .*--health-check.*\nOpen: every account/,
      );
      expect(JSON.stringify(await request('mz.cluster.state', {}))).toContain('health check');
      expect(data.read('settings.json')).toEqual({
        masters: 1,
        'port-offset': portOffset,
        'health-check': '/bin/false',
      });
    },
    2 * TIMEOUT_MS,
  );

  it.each([
    [['--coords', 'many'], '--coords'],
    [['--nats', 'nats://127.0.0.1:1'], 'no NATS server answers at nats://127.0.0.1:1'],
    [['--colour'], 'unknown option'],
  ])(
    'rejects %j with an error message',
    async (args, pattern) => {
      const run = up('--no-example', ...args);
      expect(await run.exit).not.toBe(0);
      expect(run.output).toContain(pattern);
    },
    TIMEOUT_MS,
  );
});

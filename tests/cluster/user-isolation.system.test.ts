/**
 * Isolation between users on a real cluster. When run as root, the users map to Unix accounts that
 * every Debian system has.
 */

import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { openTaskDirectory } from '#cli/tasks/task-directory.ts';
import { type Connection, connectCluster } from '#runtime/nats/client-connection.ts';
import { createCommandRunners } from './command-runner.ts';
import { startCluster, type TestCluster } from './harness.ts';

const isRoot = process.getuid?.() === 0;
const DAEMON = 1;
let cluster: TestCluster;
let directory: string;
const users: Record<string, Connection> = {};

const starters = Object.fromEntries(
  ['daemon', 'nobody', 'ghost'].map((name) => {
    const { mesozoo } = createCommandRunners(() =>
      cluster.natsUrl.replace('//', `//${name}:${users[name]!.login!.password}@`),
    );
    return [name, mesozoo];
  }),
);
/** For each user, a function that runs a command and returns its exit code and output. */
const commands = Object.fromEntries(
  Object.entries(starters).map(([name, mesozoo]) => {
    const run = async (...args: string[]) => {
      const started = mesozoo('ignore', ...args);
      return { code: await started.exit, output: started.output };
    };
    return [name, run];
  }),
);
const [daemon, nobody, ghost] = [commands.daemon!, commands.nobody!, commands.ghost!];

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, auth: true });
  for (const name of Object.keys(commands)) users[name] = await cluster.connectAs(name);
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-accounts-'));
  chmodSync(directory, 0o755);
});

afterAll(async () => {
  await cluster?.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** Submits a task from a directory that only `daemon` may enter. */
function submitFromHome(name: string) {
  const [cwd, cwdMarker] = [join(directory, 'home'), `.mesozoo-${'a'.repeat(32)}`];
  mkdirSync(cwd, { mode: 0o700, recursive: true });
  if (isRoot) chownSync(cwd, DAEMON, DAEMON);
  writeFileSync(join(cwd, cwdMarker), '');
  const { call } = users[name]!;
  const request = { name: 'home', command: 'id -un', cwd, cwdMarker, output: { stdout: 'out' } };
  return call('task.submit', request);
}

it("a task gets the reason when the agent cannot switch to its owner's account", async () => {
  const reason = isRoot ? /"ghost" does not exist/ : /only an agent that runs as root/;
  // The name service may only be away.
  if (isRoot) expect(await submitFromHome('ghost')).toMatchObject({ keepsMarker: true });
  else await expect(submitFromHome('ghost')).rejects.toThrow(reason);
  await ghost('submit', '--no-cwd', '--detach', '--name', 'nowhere', '--', 'true');
  await expect
    .poll(async () => (await ghost('explain', 'nowhere')).output.replaceAll('\n', ' '))
    .toMatch(isRoot ? reason : /no agent can run tasks as the account ghost/);
});

it.runIf(isRoot)(
  "each user's tasks run under that user's account, and are inaccessible to the other",
  async () => {
    const script = 'umask 022; echo private > note; pwd; id -un; sleep 600';
    await daemon('submit', '--no-cwd', '--detach', '--name', 'job', '--', 'sh', '-c', script);
    await expect.poll(async () => (await daemon('logs', 'job')).output).toMatch(/\ndaemon\n/);
    const sandbox = (await daemon('logs', 'job')).output.split('\n')[0]!;
    const [ps, ...refused] = await Promise.all([
      nobody('ps', '--user', 'daemon'),
      nobody('logs', 'job'),
      nobody('exec', 'job', '--', 'id'),
      nobody('cp', 'job:note', join(directory, 'stolen')),
      nobody('kill', 'job'),
    ]);
    expect(ps!.output).toMatch(/job +daemon +running/);
    for (const { code, output } of refused)
      expect([code !== 0, output]).toEqual([true, expect.stringMatching(/belongs to daemon/)]);
    const snoopScript = `id -un; cat ${sandbox}/note ${sandbox}/stdout`;
    const { output } = await nobody(
      'submit',
      '--no-cwd',
      '--name',
      'job',
      '--',
      'sh',
      '-c',
      snoopScript,
    );
    expect(output).toMatch(/nobody\n/);
    expect(output).not.toMatch(/private|daemon\n/);
    expect((await daemon('exec', 'job', '--', 'id', '-un')).output).toBe('daemon\n');
    expect((await daemon('kill', 'job')).code).toBe(0);
  },
);

it.runIf(isRoot)(
  "directories are probed, and files are written and read, with the owner's permissions",
  async () => {
    await expect(submitFromHome('nobody')).rejects.toMatchObject({ code: 'NO_DIRECTORY' });
    await submitFromHome('daemon');
    expect((await daemon('wait', 'home')).code).toBe(0);
    expect(statSync(join(directory, 'home/out')).uid).toBe(DAEMON);

    writeFileSync(join(directory, 'of-root'), 'private', { mode: 0o600 });
    await nobody('submit', '--cwd', directory, '--name', 'near', '--', 'true');
    const [copy, written, logs] = [
      await nobody('cp', 'near:of-root', join(directory, 'stolen')),
      await nobody('submit', '--cwd', directory, '--name', 'over', '-o', 'of-root', '--', 'true'),
      await nobody('logs', 'over'),
    ];
    expect([copy.code === 0, written.code === 0]).toEqual([false, false]);
    expect(logs.output).not.toContain('private');
    expect([
      existsSync(join(directory, 'stolen')),
      statSync(join(directory, 'of-root')).size,
    ]).toEqual([false, 7]);
  },
);

it.runIf(isRoot)('each user has a separate volume of the same name', async () => {
  const script = 'id -un >> "$MESOZOO_VOLUME_DATA/who"; cat "$MESOZOO_VOLUME_DATA/who"';
  for (const name of ['daemon', 'nobody']) {
    const { call } = users[name]!;
    await call('volume.create', { name: 'data', sizeMiB: 1 });
    const { output } = await commands[name]!(
      'submit',
      '--no-cwd',
      '--volume',
      'data',
      '--',
      'sh',
      '-c',
      script,
    );
    expect(output.match(/^(daemon|nobody)$/gm)).toEqual([name]);
  }
});

it.runIf(isRoot)(
  "a user who is no longer an operator is disconnected from another user's task",
  async () => {
    const { call } = users.daemon!;
    const request = { name: 'reader', command: 'cat', stdin: 'stream' } as const;
    const { taskId } = await call('task.submit', request);
    await expect.poll(async () => (await daemon('ps')).output).toMatch(/reader .*running/);
    const local = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
    onTestFinished(() => local.close());
    const change = (verb: 'grant' | 'revoke', right: 'manage' | 'operate') =>
      local.call(`user.${verb}`, { to: 'nobody', right });
    // The manage permission remains, so the user may still read the task's output.
    for (const right of ['manage', 'operate'] as const) await change('grant', right);
    const shell = (name: string) => starters[name]!('pipe', 'exec', '-i', taskId, '--', 'cat');
    const [own, foreign] = [shell('daemon'), shell('nobody')];
    const attached = starters.nobody!('pipe', 'attach', taskId);
    for (const run of [own, foreign, attached]) {
      run.type('before\n');
      await run.waitForOutput('before');
    }
    const bufferedExec = users
      .nobody!.call(
        'task.exec',
        { taskId, command: 'touch begun; sleep 50' },
        { deadlineMs: 60_000 },
      )
      .catch(String);
    await expect
      .poll(async () => (await daemon('exec', taskId, '--', 'ls')).output)
      .toContain('begun');
    const forward = starters.nobody!(
      'ignore',
      'forward',
      taskId,
      `0:${new URL(cluster.natsUrl).port}`,
    );
    await forward.waitForOutput(/:\d+ is port/);
    const socket = createConnection(Number(/:(\d+) is port/.exec(forward.output)![1]), '127.0.0.1');
    await once(
      socket.on('error', () => undefined),
      'data',
    );
    const files = await openTaskDirectory(users.nobody!, taskId);
    const list = () => files({ do: 'list', path: '.' }).then(() => 'listed', String);
    expect(await list()).toBe('listed');
    await change('revoke', 'operate');
    await expect.poll(list).toMatch(/nobody is no longer an operator/);
    await foreign.waitForOutput('nobody is no longer an operator');
    await attached.waitForOutput('only its owner and operators may access');
    await forward.waitForOutput('nobody is no longer an operator');
    expect(await bufferedExec).toMatch(/nobody is no longer an operator/);
    expect([await foreign.exit, await attached.exit, await forward.exit]).not.toContain(0);
    own.type('after\n');
    await own.waitForOutput('after');
    expect((await daemon('ps')).output).toMatch(/reader .*running/);
    await change('revoke', 'manage');

    const { agentId, grant } = await call('task.files', { taskId });
    const listAsOwner = () =>
      local
        .call(`task.at.files-${agentId}`, { do: 'list', path: '.', grant })
        .then(() => 'listed', String);
    expect(await listAsOwner()).toBe('listed');
    await local.call('user.password', { name: 'daemon', renew: true });
    await expect.poll(listAsOwner).toMatch(/the password of daemon has changed/);
  },
);

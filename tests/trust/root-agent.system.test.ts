/**
 * What an agent that is root does for the tasks of two ordinary accounts. The kernel reports the uid
 * of every open in the cluster's directory, and of every connection to our servers.
 */
import { chmodSync, chownSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { createCommandRunners } from '../cluster/command-runner.ts';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { reservePort } from '../support/nats-server.ts';
import { mountRecordedDirectory, type Open, startRecordingServer } from './recorders.ts';

/** Accounts that every Debian system has. */
const ACCOUNTS = [
  { name: 'daemon', uid: 1, otherUid: 65534 },
  { name: 'nobody', uid: 65534, otherUid: 1 },
];
const PATIENT = { timeout: 45_000 };
const PRIVATE_TEXT = 'of another account';
/** The group of the files that their users may not read, by which the record shows them. */
const PRIVATE_GID = 4242;

let recorded: Awaited<ReturnType<typeof mountRecordedDirectory>>;
let cluster: TestCluster;

beforeAll(async () => {
  recorded = await mountRecordedDirectory();
  vi.stubEnv('TMPDIR', recorded.directory);
  const env = { MESOZOO_STREAM_MIB: '1' };
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, auth: true, http: true, env });
  vi.unstubAllEnvs();
});

afterAll(async () => {
  await cluster?.stop();
  await recorded?.close();
});

describe.each(ACCOUNTS)('for $name', ({ name, uid, otherUid }) => {
  let user: Connection;
  const { mesozoo } = createCommandRunners(() =>
    cluster.natsUrl.replace('//', `//${name}:${user.login!.password}@`),
  );
  const run = async (...args: string[]) => {
    const command = mesozoo('ignore', ...args);
    await command.exit;
    return command.output;
  };

  /**
   * Returns a directory that everybody may write, with a private file of the other account and a
   * directory of it. The user may move them, but not read the file.
   */
  function createSharedDirectory(label: string, content = PRIVATE_TEXT): string {
    const shared = join(recorded.directory, `${name}-${label}`);
    mkdirSync(join(shared, 'directory'), { recursive: true });
    writeFileSync(join(shared, 'private'), content, { mode: 0o600 });
    for (const entry of ['private', 'directory'])
      chownSync(join(shared, entry), otherUid, PRIVATE_GID);
    chmodSync(join(shared, 'directory'), 0o1777);
    chmodSync(shared, 0o777);
    return shared;
  }

  beforeAll(async () => {
    user = await cluster.connectAs(name);
  });

  it('checks, downloads and forwarded connections come from the account', async () => {
    const server = await startRecordingServer();
    onTestFinished(server.close);
    const { port } = server;
    const often = { delaySeconds: 0, intervalSeconds: 0.2, timeoutSeconds: 20 };
    const { taskId } = await user.call('task.submit', {
      name: 'server',
      command: 'cat who; sleep 600',
      uris: [`http://127.0.0.1:${port}/who`],
      healthCheck: { tcp: { port }, ...often },
      readinessCheck: { http: { port, path: '/' }, ...often },
    });
    await expect
      .poll(() => user.call('task.get', { taskId }), PATIENT)
      .toMatchObject({ attempt: { healthy: true, ready: true } });
    expect(await run('logs', taskId)).toBe(String(uid));

    const localPort = await reservePort();
    await mesozoo('ignore', 'forward', taskId, `${localPort}:${port}`).waitForOutput('is port');
    expect(await (await fetch(`http://127.0.0.1:${localPort}/`)).text()).toBe(String(uid));
    await user.call('task.kill', { taskId });
    expect([...server.uids]).toEqual([uid]);
  });

  it('files, artifacts, inputs, output and the report arrive', async () => {
    const first = await user.call('task.submit', {
      name: 'first',
      command: 'cat given/a > made; echo result > report; echo text',
      files: [{ path: 'given/a', data: 'payload' }],
      artifacts: ['made'],
      keepsReport: true,
    });
    const { taskId } = await user.call('task.submit', {
      name: 'second',
      command: 'cat made',
      dependsOn: [first.taskId],
    });
    await run('wait', taskId);
    expect([await run('logs', first.taskId), await run('logs', taskId)]).toEqual([
      'text\n',
      'payload',
    ]);
    const { tasks } = await user.call('task.wait', { taskIds: [first.taskId] });
    expect(tasks).toMatchObject([{ report: 'result\n' }]);
    const copy = join(recorded.directory, `${name}-copy`);
    await run('cp', `${first.taskId}:made`, copy);
    expect(readFileSync(copy, 'utf8')).toBe('payload');
  });

  it.each(['stdout', 'stderr', 'report'] as const)(
    "another account's file in place of %s is not read",
    async (stream) => {
      const { taskId } = await user.call('task.submit', {
        name: 'mover',
        command: `mv -f ${createSharedDirectory(stream)}/private ${stream}`,
        keepsReport: true,
      });
      const { tasks } = await user.call('task.wait', { taskIds: [taskId] });
      expect(tasks).toMatchObject([{ state: 'TASK_FINISHED' }]);
      const output = await user.call('task.output', { taskId, stream }).catch(String);
      expect(JSON.stringify([tasks, output, await run('logs', taskId, ...(stream === 'stderr' ? ['--stderr'] : []))])).not.toContain(
        PRIVATE_TEXT,
      );
    },
  );

  it("rotation shortens the task's own output, but not another account's file", async () => {
    const content = 'x'.repeat(4 << 20);
    const shared = createSharedDirectory('large', content);
    const { taskId } = await user.call('task.submit', {
      name: 'large',
      command: `mv -f ${shared}/private stdout; pwd > ${shared}/work; head -c 4M /dev/urandom >&2; sleep 600`,
    });
    const stat = (stream: string) =>
      statSync(join(readFileSync(join(shared, 'work'), 'utf8').trim(), stream));
    // The rotator looks at stdout first.
    await expect
      .poll(() => stat('stderr').size === content.length && stat('stderr').blocks < 4096, PATIENT)
      .toBe(true);
    expect(stat('stdout').blocks * 512).toBeGreaterThanOrEqual(content.length);
    await user.call('task.kill', { taskId });
  });

  it("a changed configuration replaces another account's file, and enters none of its directories", async () => {
    const shared = createSharedDirectory('config');
    const [service, key] = [`${name}-service`, `${name}/key`];
    await user.call('config.set', { key, value: 'old' });
    await user.call('service.apply', {
      name: service,
      command: `trap : HUP; rm -r b; mv -f ${shared}/private a; mv ${shared}/directory b
        pwd > ${shared}/work; while :; do sleep 1; done`,
      config: [
        { key, file: 'a', onChange: 'signal' },
        { key, file: 'b/c', onChange: 'signal' },
      ],
    });
    const getWork = () => readFileSync(join(shared, 'work'), 'utf8').trim();
    await expect.poll(getWork, PATIENT).not.toBe('');
    await user.call('config.set', { key, value: 'new' });
    await expect.poll(() => statSync(join(getWork(), 'a')).uid, PATIENT).toBe(uid);
    await expect
      .poll(() => run('service', 'status', service), PATIENT)
      .toContain('cannot replace b/c');
    expect(statSync(join(getWork(), 'b/c'), { throwIfNoEntry: false })).toBeUndefined();
    await user.call('service.remove', { name: service });
  });
});

it("root has opened only the account's own output and configuration in the tasks' directories", () => {
  /** The path below a work directory, a TMPDIR or a task's inputs. */
  const getName = ({ path }: Open) =>
    /\/(?:sandboxes\/(?:work\/[^/]+|\.tmp\/[^/]+|[^/.][^/]*\/work)|inputs\/[^/]+)\/(.+)/.exec(
      path,
    )?.[1];
  const inTasks = recorded
    .listOpens()
    .filter((open) => getName(open) !== undefined && !open.isDirectory);
  const byRoot = inTasks.filter((open) => open.uid === 0);
  const ofAccounts = byRoot.filter(({ owner }) => owner !== 0);
  expect(new Set(inTasks.map((open) => open.uid))).toEqual(new Set([0, 1, 65534]));
  // What root still owns, it is creating: before the launch, or as a new configuration file.
  // It compares the configuration file `a` only if the master has repeated its message by now.
  const names = ofAccounts.map(getName).filter((name) => name !== 'a');
  expect(new Set(names)).toEqual(new Set(['stdout', 'stderr', 'report']));
  expect(inTasks.filter(({ group }) => group === PRIVATE_GID)).toEqual([]);
});

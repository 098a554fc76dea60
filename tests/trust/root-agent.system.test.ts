/**
 * What an agent that is root does for the tasks of two ordinary accounts, and what it passes on to
 * them. The kernel reports the uid of every open in the cluster's directory, and of every connection
 * to our servers.
 */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readFileSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Connection, connectCluster } from '#runtime/nats/client-connection.ts';
import { createCommandRunners } from '../cluster/command-runner.ts';
import { reservePort } from '../support/nats-server.ts';
import { startTrustCluster, type TrustCluster } from './cluster.ts';
import { expectOnlyListedInheritance } from './inheritance.ts';
import { mountRecordedDirectory, type Open, startRecordingServer } from './recorders.ts';

const [ADA, STAFF] = [42_001, 42_002];
/** Only ada belongs to it. */
const LAB = 42_100;
/** The second one's name is a staff number, which happens to be the first one's uid. */
const ACCOUNTS = [
  { name: 'ada', uid: ADA, groups: [ADA, LAB], otherUid: STAFF },
  { name: String(ADA), uid: STAFF, groups: [STAFF], otherUid: ADA },
];
const PATIENT = { timeout: 45_000 };
const PRIVATE_TEXT = 'of another account';
/** The group of the files that their users may not read, by which the record shows them. */
const PRIVATE_GID = 4242;

let recorded: Awaited<ReturnType<typeof mountRecordedDirectory>>;
let cluster: TrustCluster;

beforeAll(async () => {
  recorded = await mountRecordedDirectory();
  cluster = await startTrustCluster({
    directory: recorded.directory,
    accounts: ACCOUNTS.map(({ name, uid }) => [name, uid]),
    groups: [`lab:x:${LAB}:ada`],
    env: { MESOZOO_STREAM_MIB: '1' },
  });
}, 300_000);

afterAll(async () => {
  await cluster?.stop();
  await recorded?.close();
});

describe.each(ACCOUNTS)('for $name', ({ name, uid, groups, otherUid }) => {
  let user: Connection;
  let password: string;
  const { mesozoo } = createCommandRunners(() =>
    cluster.natsUrl.replace('//', `//${name}:${password}@`),
  );
  const run = (...args: string[]) => cluster.asUid(uid)(...args);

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
    password = /:([^:@]+)@/.exec(await run('whoami', '--env'))![1]!;
    const credentials = { kind: 'user', user: name, password } as const;
    user = await connectCluster({ url: cluster.natsUrl, cluster: 'mz', credentials });
  });

  afterAll(() => user?.close());

  it('a task, a check and an exec command inherit only the list', () =>
    expectOnlyListedInheritance(run, { uid, gid: uid, groups }, recorded.directory));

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
      'text',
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
      expect(
        JSON.stringify([
          tasks,
          output,
          await run('logs', taskId, ...(stream === 'stderr' ? ['--stderr'] : [])).catch(String),
        ]),
      ).not.toContain(PRIVATE_TEXT);
    },
  );

  it("rotation shortens the task's own output, but not another account's file", async () => {
    const content = 'x'.repeat(4 << 20);
    const shared = createSharedDirectory('large', content);
    await user.call('service.apply', {
      name: `large-${uid}`,
      command: `mv -f ${shared}/private stdout; pwd > ${shared}/work; head -c 4M /dev/urandom >&2; sleep 600`,
    });
    const stat = (stream: string) =>
      statSync(join(readFileSync(join(shared, 'work'), 'utf8').trim(), stream));
    // The rotator looks at stdout first.
    await expect
      .poll(() => stat('stderr').size === content.length && stat('stderr').blocks < 4096, PATIENT)
      .toBe(true);
    expect(stat('stdout').blocks * 512).toBeGreaterThanOrEqual(content.length);
    await user.call('service.remove', { name: `large-${uid}` });
  });

  it("a changed configuration replaces another account's file, and enters none of its directories", async () => {
    const shared = createSharedDirectory('config');
    const [service, key] = [`service-${name}`, `of-${name}/key`];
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
  expect(new Set(inTasks.map((open) => open.uid))).toEqual(new Set([0, ADA, STAFF]));
  // What root still owns, it is creating: before the launch, or as a new configuration file.
  // It compares the configuration file `a` only if the master has repeated its message by now.
  const names = ofAccounts.map(getName).filter((name) => name !== 'a');
  expect(new Set(names)).toEqual(new Set(['stdout', 'stderr', 'report']));
  expect(inTasks.filter(({ group }) => group === PRIVATE_GID)).toEqual([]);
});

it.each([
  ['output', 'while :; do yes; done'],
  ['files', 'while :; do cat /dev/zero >>large; done'],
])(
  "a task whose %s would fill the coord's disk is stopped, and the space returns",
  async (_, command) => {
    const { directory } = recorded;
    execFileSync('mount', ['-o', 'remount,size=512m', directory]);
    const credentials = {
      kind: 'user',
      user: 'local',
      password: readFileSync(join(directory, 'data/password'), 'utf8').trim(),
    } as const;
    const local = await connectCluster({ url: cluster.natsUrl, cluster: 'mz', credentials });
    onTestFinished(() => local.close());
    const request = { name: 'runaway', command, resources: { mem: 1024 } };
    const { taskId } = await local.call('task.submit', request);
    await expect
      .poll(() => local.call('task.get', { taskId }), PATIENT)
      .toMatchObject({
        state: 'TASK_FAILED',
        reason: 'REASON_CONTAINER_LIMITATION_DISK',
        message: expect.stringContaining("would have filled its agent's disk"),
      });
    const getFreeMiB = () => (statfsSync(directory).bavail * statfsSync(directory).bsize) / 2 ** 20;
    await expect.poll(getFreeMiB, PATIENT).toBeGreaterThan(50);
    await local.call('znode.create', {
      path: '/after',
      data: 'x'.repeat(500_000),
      sequential: true,
    });
  },
  180_000,
);

/**
 * The NATS logins that a supervisor writes, on a real server: a user's permissions, and the effect
 * of adding and removing users.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type ConnectionOptions, connect, type NatsConnection } from 'nats';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { followedUsers } from '#actors/client/testing/followed-users.ts';
import { derivePassword } from '#actors/shared/auth/user-password.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { toLoginName } from '#protocol/auth/logins.ts';
import { subjectTable } from '#protocol/nats/subject-table.ts';
import { AnonymousProbe } from '#runtime/nats/anonymous-probe.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { followNatsAnonymousAccess } from '#runtime/net/http/settings.ts';
import { Cluster } from '#supervisor/cluster/cluster.ts';
import { DataDirectory, generateSecret } from '#supervisor/config/data-directory.ts';
import { installSecret, switchSecret } from '#supervisor/config/keyring.ts';
import { LoginManager } from '#supervisor/logins/login-manager.ts';
import { ensureNatsServer } from '#supervisor/nats/nats-server.ts';
import type { TreeSession } from '#supervisor/nats/tree-session.ts';
import { requestSubject } from './support/any-subject.ts';
import { isListening, reservePort } from './support/nats-server.ts';

let data: DataDirectory;
let tree: ReturnType<typeof followedUsers>;
let cluster: Cluster;
let logins: LoginManager;
let reports: string[];

/** Starts a cluster that consists only of nats-server. */
async function start(natsPort: number, anonymous: 'off' | 'on' = 'off'): Promise<void> {
  const secrets = data.loadSecrets();
  cluster = new Cluster(
    {
      data,
      secrets,
      natsPort,
      record: data.openCluster(1),
      portOffset: 0,
      coords: [],
      masters: 0,
      agents: 0,
      nats: { server: await ensureNatsServer(() => undefined) },
    },
    { onExit: ({ status }) => reports.push(status), onChange: () => undefined },
  );
  const report = (...texts: (string | undefined)[]) => void reports.push(texts.join(' '));
  const reporter = { warn: report };
  logins = new LoginManager({
    data,
    cluster,
    secrets,
    reporter,
    anonymous,
  });
  await logins.open();
  cluster.start();
  await expect.poll(() => isListening(natsPort)).toBe(true);
  tree = followedUsers();
  logins.follow({ client: tree.client } as TreeSession);
}
async function stop(): Promise<void> {
  logins.close();
  await cluster.stop(() => undefined);
}

beforeEach(async () => {
  data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-users-')));
  reports = [];
  await start(await reservePort());
});
afterEach(async () => {
  await stop();
  rmSync(data.path, { recursive: true });
});

const getLogin = (name: string, nonce = 'n') => ({
  user: toLoginName(name),
  pass: derivePassword(`system:${data.loadSecrets().system}`, name, nonce),
});
async function connectAs(login: ConnectionOptions = {}): Promise<NatsConnection> {
  const connection = await connect({ servers: cluster.natsUrl, reconnect: false, ...login });
  onTestFinished(() => connection.close());
  return connection;
}
const canConnect = (login?: ConnectionOptions) =>
  connectAs(login).then(
    () => true,
    () => false,
  );
async function connectEventually(login: ConnectionOptions): Promise<NatsConnection> {
  await expect.poll(() => canConnect(login)).toBe(true);
  return connectAs(login);
}

/**
 * Returns the subjects that the login may use. The server answers a flush only after it has
 * reported all earlier denials.
 */
async function filterAllowed(
  login: ConnectionOptions,
  operation: 'publish' | 'subscribe',
  all: string[],
) {
  const connection = await connectEventually(login);
  const denied = new Set<string | undefined>();
  void (async () => {
    for await (const status of connection.status()) denied.add(status.permissionContext?.subject);
  })();
  for (const subject of all) connection[operation](subject);
  await connection.flush();
  await new Promise((resolve) => setImmediate(resolve));
  return all.filter((subject) => !denied.has(subject));
}

const toConcreteSubject = (pattern: string) =>
  pattern.replaceAll('*', 'x1').replace('>', 'token.get');
const listSubjectsUnder = (prefix: string) =>
  subjectTable.map((row) => `${prefix}.${toConcreteSubject(row.pattern)}`);
const getAreas = (subjects: string[]) => [...new Set(subjects.map((each) => each.split('.')[1]))];

test("a user may publish to masters only under the user's own prefix, and to coords and attached tasks without one", async () => {
  tree.set({ 'ada.l': {}, bob: {} });
  const publishes = (subjects: string[]) => filterAllowed(getLogin('ada.l'), 'publish', subjects);
  const masterRows = subjectTable.filter(
    ({ listens, publishes }) => listens.join() === 'master' && publishes.includes('client'),
  );
  expect(await publishes(listSubjectsUnder('mz.as.ada~2el'))).toEqual(
    masterRows.map(({ pattern }) => `mz.as.ada~2el.${toConcreteSubject(pattern)}`),
  );
  const plain = await publishes(listSubjectsUnder('mz'));
  expect(getAreas(plain)).toEqual(['task', 'znode', 'session', 'quorum', 'server']);
  expect(plain.filter((each) => each.startsWith('mz.quorum.'))).toEqual(['mz.quorum.state']);
  expect(plain.filter((each) => /^mz\.task\.(?!at\.)|reconfig/.test(each))).toEqual([]);
  expect(
    await publishes([
      ...listSubjectsUnder('mz.as.bob'),
      ...listSubjectsUnder('mz.as.local'),
      ...['mz.session.at.1-run.token.reconfig', '_INBOX.a.1', '_MZ_INBOX.user.ada~2el.a.1'],
      ...['_MZ_INBOX.master.a.1', '$SYS.REQ.SERVER.PING', '$SRV.PING'],
    ]),
  ).toEqual(['$SRV.PING']);
});

test('users may subscribe to their own inboxes, events and logs, and operators to all events and logs', async () => {
  tree.set({ ada: {}, boss: { isOperator: true } });
  const own = ['mz.as.ada.task.events.*', 'mz.as.ada.task.logs.>'];
  const all = [
    'mz.task.events.*',
    'mz.as.*.task.logs.>',
    'mz.as.bob.task.events.a',
    'mz.inspect.a.>',
  ];
  const forbidden = ['>', 'mz.>', 'mz.as.ada.>', 'mz.as.ada.task.submit', 'mz.task.at.*', '$SRV.>'];
  const inboxes = ['_INBOX.>', '_MZ_INBOX.user.*.>', '_MZ_INBOX.user.ada.>', '_MZ_INBOX.master.>'];
  const candidates = [...own, ...all, ...forbidden, ...inboxes];
  expect(
    await filterAllowed(getLogin('ada'), 'subscribe', [...candidates, ...listSubjectsUnder('mz')]),
  ).toEqual([...own, '_MZ_INBOX.user.ada.>']);
  expect(await filterAllowed(getLogin('boss'), 'subscribe', candidates)).toEqual([...own, ...all]);
  const adminSubjects = ['mz.log.level', 'mz.znode.reconfig', 'mz.session.at.1.a.reconfig'];
  expect(
    await filterAllowed(getLogin('boss'), 'publish', [...adminSubjects, 'mz.task.kill']),
  ).toEqual(adminSubjects);
});

test('a removed user and a user with a new password are disconnected, and other users lose no messages', async () => {
  tree.set({ ada: {}, bob: {}, master: {} });
  const [ada, bob] = [await connectEventually(getLogin('ada')), await connectAs(getLogin('bob'))];
  // A user may have the same name as a role.
  const listener = await connectAs(getLogin('master'));
  const events = listener.subscribe('mz.as.master.task.events.*');
  await listener.flush();
  const master = await connectAs({ user: 'master', pass: data.loadSecrets().master });
  let sent = 0;
  const sending = setInterval(() => master.publish(`mz.as.master.task.events.${sent++}`), 1);
  tree.set({ ada: { isRemoved: true }, bob: { nonce: 'new' } });
  await Promise.all([ada.closed(), bob.closed()]);
  clearInterval(sending);
  await master.flush();
  await listener.flush();
  expect(events.getReceived()).toBe(sent);
  const candidates = [getLogin('ada'), getLogin('bob'), getLogin('bob', 'new')];
  expect(await Promise.all(candidates.map(canConnect))).toEqual([false, false, true]);
  expect(reports).toEqual([]);
});

test('users log in after a restart before the tree has been read', async () => {
  tree.set({ ada: {} });
  await connectEventually(getLogin('ada'));
  await stop();
  await start(cluster.natsPort);
  expect(await canConnect(getLogin('ada'))).toBe(true);
});

test('NATS and HTTP follow the option of each start, whatever the previous one has stored', async () => {
  const http = await followNatsAnonymousAccess(
    { host: '127.0.0.1', port: 1 },
    new AnonymousProbe(cluster.natsUrl, silentLog),
  );
  expect(http!.getAnonymous!()).toBe('none');

  await stop();
  await start(cluster.natsPort, 'on');
  tree.set({ ada: { account: 'nobody' } });
  await connectEventually(getLogin('ada'));
  expect(await canConnect()).toBe(true);
  await expect.poll(http!.getAnonymous!).toBe('loopback');

  await stop();
  await start(cluster.natsPort, 'off');
  expect(await canConnect()).toBe(false);
  await expect.poll(http!.getAnonymous!).toBe('none');
  const starter = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
  expect(starter.login?.user).toBe('local');
  await starter.close();
}, 120_000);

test('a command gets an error when NATS denies a request or revokes its login', async () => {
  tree.set({ ada: {} });
  await connectEventually(getLogin('ada'));
  const credentials = { kind: 'user', user: 'ada', password: getLogin('ada').pass } as const;
  const address = { url: cluster.natsUrl, cluster: 'mz', credentials };
  const ada = await connectCluster(address);
  const longDeadline = { deadlineMs: 600_000, retryTimeoutMs: 600_000 };
  await expect(requestSubject(ada, 'mz.task.kill', {})).rejects.toMatchObject({
    code: 'NOT_ALLOWED',
    message: expect.stringContaining('the user ada to send requests on mz.task.kill'),
  });
  const waiting = ada.call('task.get', { taskId: 'a' }, longDeadline);
  tree.set({ ada: { isRemoved: true } });
  await expect(waiting).rejects.toThrow('no longer accepts the user ada');
  await ada.close();
  await expect(connectCluster(address)).rejects.toThrow(
    'the user was removed or the password has changed',
  );
});

test('commands wait for a NATS server that learns a rotated password late', async () => {
  const address = { url: cluster.natsUrl, cluster: 'mz' };
  const running = await connectCluster(address);
  onTestFinished(() => running.close());
  const onRevoked = vi.fn();
  void running.loginRevoked!.then(onRevoked);
  const rotate = (id: string) =>
    logins.setSecrets(switchSecret(installSecret(data.loadSecrets(), id, generateSecret())));

  // The first rotation disconnects the running command, which then gets the password of the second.
  await rotate('first');
  const configureNats = cluster.configureNats.bind(cluster);
  const reloadDelay = Promise.withResolvers<void>();
  cluster.configureNats = (...args) => reloadDelay.promise.then(() => configureNats(...args));
  const rotated = rotate('second');
  const impatient = connectCluster(address, undefined, { loginTimeoutMs: 100 });
  await expect(impatient).rejects.toThrow('rejected the user local');
  reloadDelay.resolve(pause(3_000));
  const started = await connectCluster(address);
  onTestFinished(() => started.close());
  await rotated;

  expect(started.login).not.toEqual(running.login);
  await expect.poll(() => running.ports.transport.isConnected()).toBe(true);
  expect(onRevoked).not.toHaveBeenCalled();
});

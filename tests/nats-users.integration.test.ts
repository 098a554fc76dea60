/** The logins that a supervisor writes, on a real server: what a user may, and what holds while users come and go. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ConnectionOptions, connect, type NatsConnection } from 'nats';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { followedUsers } from '../actors/client/testing/followed-users.ts';
import { derivePassword } from '../actors/shared/auth/user-password.ts';
import { silentLog } from '../actors/testing/silent-log.ts';
import { loginNameOf } from '../protocol/auth/logins.ts';
import { subjectTable } from '../protocol/nats/subject-table.ts';
import { connectCluster } from '../runtime/nats/client-connection.ts';
import { Stranger } from '../runtime/nats/stranger.ts';
import { followNatsAnonymousAccess } from '../runtime/net/http/settings.ts';
import { Cluster } from '../supervisor/cluster/cluster.ts';
import { DataDirectory } from '../supervisor/config/data-directory.ts';
import { LoginManager } from '../supervisor/logins/login-manager.ts';
import { createHostFiles, passwdLine } from '../supervisor/logins/testing/host-files.ts';
import { ensureNatsServer } from '../supervisor/nats/nats-server.ts';
import type { TreeSession } from '../supervisor/nats/tree-session.ts';
import { accepts, freePort } from './support/nats-server.ts';

let data: DataDirectory;
let machine: ReturnType<typeof createHostFiles>;
let tree: ReturnType<typeof followedUsers>;
let cluster: Cluster;
let logins: LoginManager;
let said: string[];

/** A cluster of nats-server alone. */
async function start(natsPort: number): Promise<void> {
  const secrets = data.secrets();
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
    { onExit: ({ status }) => said.push(status), onChange: () => undefined },
  );
  const say = (...words: (string | undefined)[]) => void said.push(words.join(' '));
  const terminal = { problem: say, done: say };
  logins = new LoginManager({
    data,
    cluster,
    secrets,
    reporter: terminal,
    anonymous: 'auto',
    ...machine,
  });
  await logins.open();
  cluster.start();
  await expect.poll(() => accepts(natsPort)).toBe(true);
  tree = followedUsers();
  logins.follow({ client: tree.client } as TreeSession);
}
async function stop(): Promise<void> {
  logins.close();
  await cluster.stop(() => undefined);
}

beforeEach(async () => {
  data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-users-')));
  machine = createHostFiles({ 'etc/passwd': passwdLine('root', 0), 'etc/shadow': '' });
  said = [];
  await start(await freePort());
});
afterEach(async () => {
  await stop();
  rmSync(data.path, { recursive: true });
});

const loginOf = (name: string, nonce = 'n') => ({
  user: loginNameOf(name),
  pass: derivePassword(`system:${data.secrets().system}`, name, nonce),
});
async function enter(login: ConnectionOptions = {}): Promise<NatsConnection> {
  const connection = await connect({ servers: cluster.natsUrl, reconnect: false, ...login });
  onTestFinished(() => connection.close());
  return connection;
}
const getsIn = (login?: ConnectionOptions) =>
  enter(login).then(
    () => true,
    () => false,
  );
async function enterSoon(login: ConnectionOptions): Promise<NatsConnection> {
  await expect.poll(() => getsIn(login)).toBe(true);
  return enter(login);
}

/** Of these subjects. The server answers a flush after everything that came before it, refusals included. */
async function allowed(login: ConnectionOptions, how: 'publish' | 'subscribe', all: string[]) {
  const connection = await enterSoon(login);
  const refused = new Set<string | undefined>();
  void (async () => {
    for await (const status of connection.status()) refused.add(status.permissionContext?.subject);
  })();
  for (const subject of all) connection[how](subject);
  await connection.flush();
  await new Promise((resolve) => setImmediate(resolve));
  return all.filter((subject) => !refused.has(subject));
}

const concrete = (pattern: string) => pattern.replaceAll('*', 'x1').replace('>', 'token.get');
const below = (prefix: string) => subjectTable.map((row) => `${prefix}.${concrete(row.pattern)}`);
const areasOf = (subjects: string[]) => [...new Set(subjects.map((each) => each.split('.')[1]))];

test('a user asks masters under his own name alone, and coords and attached tasks plainly', async () => {
  tree.set({ 'ada.l': {}, bob: {} });
  const publishes = (subjects: string[]) => allowed(loginOf('ada.l'), 'publish', subjects);
  const ofMasters = subjectTable.filter(
    ({ listens, publishes }) => listens.join() === 'master' && publishes.includes('client'),
  );
  expect(await publishes(below('mz.as.ada~2el'))).toEqual(
    ofMasters.map(({ pattern }) => `mz.as.ada~2el.${concrete(pattern)}`),
  );
  const plain = await publishes(below('mz'));
  expect(areasOf(plain)).toEqual(['task', 'znode', 'session']);
  expect(plain.filter((each) => /^mz\.task\.(?!at\.)|reconfig/.test(each))).toEqual([]);
  expect(
    await publishes([
      ...below('mz.as.bob'),
      ...below('mz.as.local'),
      ...['mz.session.at.1-run.token.reconfig', '_INBOX.a.1', '_MZ_INBOX.user.ada~2el.a.1'],
      ...['_MZ_INBOX.master.a.1', '$SYS.REQ.SERVER.PING', '$SRV.PING'],
    ]),
  ).toEqual(['$SRV.PING']);
});

test('a user hears his own inboxes, events and logs; an operator all events and logs', async () => {
  tree.set({ ada: {}, boss: { isOperator: true } });
  const own = ['mz.as.ada.task.events.*', 'mz.as.ada.task.logs.>'];
  const all = [
    'mz.task.events.*',
    'mz.as.*.task.logs.>',
    'mz.as.bob.task.events.a',
    'mz.inspect.a.>',
  ];
  const nobodys = ['>', 'mz.>', 'mz.as.ada.>', 'mz.as.ada.task.submit', 'mz.task.at.*', '$SRV.>'];
  const inboxes = ['_INBOX.>', '_MZ_INBOX.user.*.>', '_MZ_INBOX.user.ada.>', '_MZ_INBOX.master.>'];
  const tried = [...own, ...all, ...nobodys, ...inboxes];
  expect(await allowed(loginOf('ada'), 'subscribe', [...tried, ...below('mz')])).toEqual([
    ...own,
    '_MZ_INBOX.user.ada.>',
  ]);
  expect(await allowed(loginOf('boss'), 'subscribe', tried)).toEqual([...own, ...all]);
  const steering = ['mz.log.level', 'mz.znode.reconfig', 'mz.session.at.1.a.reconfig'];
  expect(await allowed(loginOf('boss'), 'publish', [...steering, 'mz.task.kill'])).toEqual(
    steering,
  );
});

test('who is removed or has a new password is thrown out, and the others lose nothing', async () => {
  tree.set({ ada: {}, bob: {}, master: {} });
  const [ada, bob] = [await enterSoon(loginOf('ada')), await enter(loginOf('bob'))];
  // A user may be called as a role is.
  const listener = await enter(loginOf('master'));
  const events = listener.subscribe('mz.as.master.task.events.*');
  await listener.flush();
  const master = await enter({ user: 'master', pass: data.secrets().master });
  let sent = 0;
  const sending = setInterval(() => master.publish(`mz.as.master.task.events.${sent++}`), 1);
  tree.set({ ada: { isRemoved: true }, bob: { nonce: 'new' } });
  await Promise.all([ada.closed(), bob.closed()]);
  clearInterval(sending);
  await master.flush();
  await listener.flush();
  expect(events.getReceived()).toBe(sent);
  const tried = [loginOf('ada'), loginOf('bob'), loginOf('bob', 'new')];
  expect(await Promise.all(tried.map(getsIn))).toEqual([false, false, true]);
  expect(said).toEqual([]);
});

test('users log in after a restart before the tree has been read', async () => {
  tree.set({ ada: {} });
  await enterSoon(loginOf('ada'));
  await stop();
  await start(cluster.natsPort);
  expect(await getsIn(loginOf('ada'))).toBe(true);
});

test('NATS and HTTP want credentials while a second account can log in', async () => {
  const http = await followNatsAnonymousAccess(
    { host: '127.0.0.1', port: 1 },
    new Stranger(cluster.natsUrl, silentLog),
  );
  const stranger = await enter();
  expect(http!.getAnonymous!()).toBe('loopback');
  machine.write('etc/passwd', passwdLine('ada', 54_321));
  await stranger.closed();
  expect(await getsIn()).toBe(false);
  await expect.poll(http!.getAnonymous!).toBe('none');
  await expect.poll(() => said.join()).toMatch('since ada can log in here');
  const starter = await connectCluster({ url: cluster.natsUrl, cluster: 'mz' });
  expect(starter.login?.user).toBe('local');
  await starter.close();

  machine.write('etc/passwd', '');
  await expect.poll(() => getsIn()).toBe(true);
  await expect.poll(http!.getAnonymous!).toBe('loopback');
}, 120_000);

test('a command is told what NATS refuses, and when it is thrown out', async () => {
  tree.set({ ada: {} });
  await enterSoon(loginOf('ada'));
  const credentials = { kind: 'user', user: 'ada', password: loginOf('ada').pass } as const;
  const address = { url: cluster.natsUrl, cluster: 'mz', credentials };
  const ada = await connectCluster(address);
  const forEver = { deadlineMs: 600_000, patienceMs: 600_000 };
  await expect(ada.ask('mz.task.kill', {}, forEver)).rejects.toMatchObject({
    code: 'NOT_ALLOWED',
    message: expect.stringContaining('the user ada ask on mz.task.kill'),
  });
  const waiting = ada.ask(ada.subjects.task('get'), {}, forEver);
  tree.set({ ada: { isRemoved: true } });
  await expect(waiting).rejects.toThrow('does not take the user ada any more');
  await ada.close();
  await expect(connectCluster(address)).rejects.toThrow('he was removed, or has another password');
});

/** The adapter's socket, its secrecy, and its log in the quorum. */
import { execFile } from 'node:child_process';
import { createHash, createHmac } from 'node:crypto';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  globSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { pause, requestJson } from '../../cluster/harness.ts';
import { ZooKeeperClient } from '../../cluster/zookeeper-client.ts';
import { Relay } from '../../support/relay.ts';
import { getChildren, getData } from '../../zookeeper/wire/requests.ts';
import { ALL_KEYS } from './etcd-client.ts';
import { useCluster } from './fixture.ts';
import { type AdapterOptions, adapterDirectory, root, spawnAdapter } from './programs.ts';

const { getCluster, describeAdapter, openAdapter } = useCluster({
  coords: 1,
  auth: true,
  http: true,
});
const toName = (index: number) => String(index).padStart(16, '0');
const ZOOKEEPER_NO_AUTH = -102;

/** Sends znode requests with the adapters' login. */
async function connectAsAdapter() {
  const secret = readFileSync(join(getCluster().directory, 'mesozoo/kubernetes-login'), 'utf8');
  const digest = `kubernetes:${createHmac('sha256', secret.trim()).update('password').digest('hex')}`;
  const id = `kubernetes:${createHash('sha1').update(digest).digest('base64')}`;
  const client = await getCluster().client();
  const request = async (name: string, fields: object) => {
    const auth = [{ scheme: 'digest', auth: digest }];
    const reply = await requestJson(client, `mz.znode.${name}`, { ...fields, auth });
    expect(reply.error).toBeUndefined();
    return reply;
  };
  return {
    request,
    create: (path: string) =>
      request('create', { path, acl: [{ permissions: 31, scheme: 'digest', id }] }),
    list: async (path: string) => (await request('children', { path })).children as string[],
  };
}

async function expectRefusal(options: AdapterOptions, message: string, code = 1) {
  const program = spawnAdapter(options);
  expect([await program.exited, program.output]).toEqual([code, expect.stringContaining(message)]);
}

test('its types are correct, it has fewer than 900 lines, and its lock file names no registry', async () => {
  await promisify(execFile)(join(root, 'node_modules/.bin/tsc'), ['-p', adapterDirectory]).catch(
    (error) => expect.fail(error.stdout),
  );
  const read = (name: string) => readFileSync(join(adapterDirectory, name), 'utf8');
  const source = globSync(['start', 'src/*'], { cwd: adapterDirectory }).map(read).join('');
  expect(source.split('\n').length).toBeLessThan(900);
  expect(read('package-lock.json')).not.toContain('"resolved"');
});

test('the socket is private, is refused while in use, and is taken over after kill -9', async () => {
  const adapter = await openAdapter('socket', 'a');
  const options = describeAdapter('socket', 'a');
  expect(statSync(adapter.socket).mode & 0o077).toBe(0);
  await expectRefusal(options, `${adapter.socket} is in use`);
  await adapter.put('/kept', 'yes');
  // Of two adapters that start together, the second can find no socket yet.
  renameSync(adapter.socket, `${adapter.socket}.moved`);
  await expectRefusal(options, `${adapter.socket} is in use`);
  renameSync(`${adapter.socket}.moved`, adapter.socket);
  await adapter.restart();
  await expect.poll(async () => `${(await adapter.get('/kept'))?.value}`).toBe('yes');
  const watch = adapter.openWatch(ALL_KEYS);
  await once(watch, 'data');
  const ended = once(watch, 'error');
  adapter.program.signal('SIGTERM');
  expect(await ended).toMatchObject([{ details: 'etcdserver: server stopped' }]);
  expect([await adapter.program.exited, existsSync(adapter.socket)]).toEqual([0, false]);
  writeFileSync(adapter.socket, '');
  await expectRefusal(options, 'is not a socket');
  await expectRefusal({ ...options, args: ['--root', '/a/b'] }, '--root must be', 2);
  await expectRefusal({ ...options, natsUrl: 'nats://127.0.0.1:1' }, 'No cluster answers');
});

test('what the API server does not use is refused, and changes nothing', async () => {
  const adapter = await openAdapter('refusals', 'a');
  const key = Buffer.from('/a');
  const compare = [{ key, target: 'Mod', mod_revision: 0 }];
  const put = { request_put: { key } };
  const cases: [string, object, string][] = [
    ['KV.Put', { key }, 'does not implement the method Put'],
    ['Lease.LeaseRevoke', { ID: 1 }, 'does not implement the method LeaseRevoke'],
    ['Cluster.MemberList', {}, 'MemberList'],
    ['Lease.LeaseGrant', { ID: 1, TTL: 5 }, 'the field ID is not served'],
    ['KV.Range', { key, sort_order: 'Descend' }, 'the field sort_order is not served'],
    ['KV.Txn', { success: [put] }, 'one comparison'],
    ['KV.Txn', { compare, success: [put, put] }, 'one operation'],
    ['KV.Txn', { compare: [{ key, target: 'Value' }], success: [put] }, 'a comparison of'],
    [
      'KV.Txn',
      { compare: [{ ...compare[0], result: 'Less' }], success: [put] },
      'the field result',
    ],
    ['KV.Txn', { compare, success: [{ request_put: { key: Buffer.from('/b') } }] }, 'two keys'],
    ['KV.Txn', { compare, success: [{ request_txn: {} }] }, 'nested'],
    ['KV.Txn', { compare, success: [{ request_delete_range: ALL_KEYS }] }, 'two keys'],
    [
      'KV.Txn',
      { compare, success: [{ request_put: { key, prev_kv: true } }] },
      'the field prev_kv',
    ],
  ];
  const toRefusal = (text: string) => ({ code: 12, details: expect.stringContaining(text) });
  for (const [name, request, text] of cases)
    await expect(adapter.call(name, request)).rejects.toMatchObject(toRefusal(text));
  const watch = adapter.openWatch({ key, filters: ['Noput'] }).resume();
  expect(await once(watch, 'error')).toMatchObject([toRefusal('the field filters')]);
  expect((await adapter.call('KV.Range', ALL_KEYS)).header.revision).toBe(1);
});

test('no other user or anonymous client can read its znodes, at any port', async () => {
  const cluster = getCluster();
  const [owner, other] = [await cluster.connectAs('kube'), await cluster.connectAs('ada')];
  const natsUrl = cluster.natsUrl.replace('//', `//kube:${owner.login!.password}@`);
  const adapter = await openAdapter('secrets', 'a', { natsUrl });
  await adapter.put('/registry/secrets/token', 'hunter2'.repeat(150_000));
  const znodes = await connectAsAdapter();
  const entries = (await znodes.list('/secrets/log')).map((name) => `/secrets/log/${name}`);
  expect(entries).toHaveLength(2);
  const paths = [
    '/secrets',
    '/secrets/log',
    '/secrets/head',
    `/secrets/head/${toName(1)}`,
    ...entries,
  ];

  const { password: pass } = other.login!;
  const ada = await connect({
    servers: cluster.natsUrl,
    user: 'ada',
    pass,
    inboxPrefix: '_MZ_INBOX.user.ada',
  });
  onTestFinished(() => ada.close());
  const denied = { error: { code: 'NO_AUTH' } };
  for (const client of [ada, await cluster.client()])
    for (const path of paths) {
      for (const name of ['get', 'children', 'set'])
        expect(await requestJson(client, `mz.znode.${name}`, { path })).toMatchObject(denied);
      expect(await requestJson(client, 'mz.znode.get.bulk', { paths: [path] })).toMatchObject(
        denied,
      );
    }
  for (const handshake of [{}, { authorization: `Basic ${btoa(`ada:${pass}`)}` }]) {
    const socket = new WebSocket(`ws://localhost:${cluster.httpPorts.masters[0]}/web/link`);
    onTestFinished(() => socket.terminate());
    const exchange = async (message: object) => {
      socket.send(JSON.stringify(message));
      return JSON.parse(String((await once(socket, 'message'))[0])).reply;
    };
    await once(socket, 'open');
    await exchange(handshake);
    for (const path of paths)
      for (const endpoint of ['znode.get', 'znode.children'])
        expect(
          await exchange({ id: 1, endpoint, body: { path }, timeoutMs: 30_000 }),
        ).toMatchObject(denied);
  }
  const zookeeper = new ZooKeeperClient(cluster.zookeeperAddresses, 0, 30_000);
  onTestFinished(() => zookeeper.disconnect());
  for (const path of paths) {
    expect((await zookeeper.request(getData(path))).error).toBe(ZOOKEEPER_NO_AUTH);
    expect((await zookeeper.request(getChildren(path))).error).toBe(ZOOKEEPER_NO_AUTH);
  }
  // This is what an operator finds in a backup, or in a reply on NATS.
  for (const path of entries) {
    const { dataBase64 } = await znodes.request('get', { path });
    expect(Buffer.from(dataBase64 as string, 'base64').toString()).not.toMatch(/hunter2|registry/);
  }
});

test('it refuses a root of another login, an open root, and a login that others can read', async () => {
  await openAdapter('owned', 'a');
  const login = join(getCluster().directory, 'other-login');
  const options = describeAdapter('owned', 'b');
  await expectRefusal(
    { ...options, args: [...options.args!, '--login', login] },
    'belongs to another login',
  );
  await requestJson(await getCluster().client(), 'mz.znode.create', { path: '/open' });
  await expectRefusal(describeAdapter('open', 'a'), '/open belongs to another login');
  chmodSync(login, 0o644);
  await expectRefusal({ ...options, args: ['--login', login] }, 'mode 600');
});

test('a login that was saved as UTF-16 opens the same root', async () => {
  const login = join(getCluster().directory, 'saved-login');
  await openAdapter('saved', 'a');
  const secret = readFileSync(join(getCluster().directory, 'mesozoo/kubernetes-login'), 'utf8');
  writeFileSync(login, `\uFEFF${secret.trim()}\r\n`, { encoding: 'utf16le', mode: 0o600 });
  const args = ['--root', '/saved', '--login', login];
  const { program } = await openAdapter('saved', 'b', { args });
  expect(program.output).toContain('Serving /saved');
});

test('the log continues beyond 32 bits, and past the turn of a dead adapter', async () => {
  const adapter = await openAdapter('long', 'a');
  await adapter.put('/old', '1');
  await adapter.program.kill();
  const znodes = await connectAsAdapter();
  await znodes.request('delete', { path: `/long/head/${toName(1)}` });
  await znodes.create(`/long/head/${toName(2 ** 32 - 2)}`);
  await znodes.create('/long/turn');
  const next = await openAdapter('long', 'b');
  for (const name of 'abc') await next.put(name, '');
  expect(await znodes.list('/long/head')).toEqual([toName(2 ** 32 + 1)]);
  expect((await (await openAdapter('long', 'c')).call('KV.Range', ALL_KEYS)).count).toBe(4);
});

test('a write that is sent again is recognized, and applied once', async () => {
  const adapter = await openAdapter('resent', 'a');
  await adapter.get('/a');
  getCluster().signal('coord-1', 'SIGSTOP');
  const reply = adapter.put('/a', '');
  // The adapter resends after 500 ms.
  await pause(800);
  getCluster().signal('coord-1', 'SIGCONT');
  expect(await reply).toMatchObject({ succeeded: true, header: { revision: 2 } });
  expect((await adapter.call('KV.Range', ALL_KEYS)).header.revision).toBe(2);
});

test('an adapter that falls behind a compaction goes on, and no garbage remains', async () => {
  const [adapter, frozen] = [await openAdapter('behind', 'a'), await openAdapter('behind', 'b')];
  const znodes = await connectAsAdapter();
  const large = (fill: string) => Buffer.alloc(1_100_000, fill);
  await adapter.put('/deleted', large('a'));
  await adapter.put('/large', large('b'));
  const watch = frozen.openWatch({ ...ALL_KEYS, start_revision: 4 });
  await once(watch, 'data');
  const cancellation = once(watch, 'data');
  watch.on('error', () => undefined);
  frozen.program.signal('SIGSTOP');
  await adapter.remove('/deleted', 2);
  await adapter.put('/large', large('c'), 3);
  // What an adapter leaves that is killed between a part and its entry.
  await znodes.create(`/behind/log/${toName(4)}-orphan`);
  await adapter.put('/last', '');
  await adapter.call('KV.Compact', { revision: 6 });
  const part = expect.stringMatching(`^${toName(3)}-`);
  await expect.poll(() => znodes.list('/behind/log')).toEqual([part, ...[4, 5, 6].map(toName)]);

  frozen.program.signal('SIGCONT');
  expect(await cancellation).toMatchObject([{ canceled: true, compact_revision: 6 }]);
  expect((await frozen.get('/large'))?.value.equals(large('c'))).toBe(true);
  expect(await frozen.get('/deleted')).toBeUndefined();
  expect(await frozen.put('/next', '')).toMatchObject({ succeeded: true, header: { revision: 7 } });
});

test('an adapter starts although another writes faster than it can list the log', async () => {
  const writer = await openAdapter('distant', 'a');
  let revision = 0;
  const write = async () => {
    revision = (await writer.put('/key', '', revision)).header.revision;
  };
  while (revision < 4) await write();
  await writer.call('KV.Compact', { revision });
  const znodes = await connectAsAdapter();
  await expect.poll(() => znodes.list('/distant/log')).not.toContain(toName(1));

  const relay = await Relay.start(Number(new URL(getCluster().natsUrl).port));
  onTestFinished(() => relay.close());
  // The adapter checks its root's ACL after it has connected, and before it reads the log.
  let isConnected = false;
  const client = await getCluster().client();
  client.subscribe('mz.znode.acl.get', { max: 1, callback: () => (isConnected = true) });
  await client.flush();
  const distant = spawnAdapter({ ...describeAdapter('distant', 'b'), natsUrl: relay.natsUrl });
  await expect.poll(() => isConnected, { interval: 1, timeout: 60_000 }).toBe(true);
  // Between two requests of the distant adapter, there are always writes.
  await distant.waitUntil(async (output) => {
    relay.heal();
    await setImmediate();
    relay.pauseTraffic();
    for (let count = 0; count < 3; count++) await write();
    return output.includes('Serving');
  });
});

test('a watch reports its progress, and has the deletion at a compacted revision', async () => {
  const adapter = await openAdapter('progress', 'a');
  await adapter.put('/a', '');
  await adapter.put('/b', '');
  await adapter.remove('/b', 3);
  await adapter.call('KV.Compact', { revision: 4 });
  const next = await openAdapter('progress', 'b');
  const watch = next.openWatch({
    key: Buffer.from('/b'),
    start_revision: 4,
    progress_notify: true,
  });
  const replies: object[] = [];
  watch.on('data', (reply) => replies.push(reply)).on('error', () => undefined);
  const expectReply = (fields: object) =>
    expect.poll(() => replies).toContainEqual(expect.objectContaining(fields));
  await expectReply({ events: [expect.objectContaining({ type: 'Delete' })] });
  await next.put('/unwatched', '');
  watch.write({ progress_request: {} });
  const progress = { header: expect.objectContaining({ revision: 5 }), events: [], created: false };
  await expectReply({ ...progress, watch_id: -1 });
  await expectReply({ ...progress, watch_id: 0 });
  watch.write({ cancel_request: { watch_id: 0 } });
  await expectReply({ watch_id: 0, canceled: true });
});

test('leases ignore the wall clock, and outlive the adapter that granted them', async () => {
  const { directory } = getCluster();
  const FAKETIME_TIMESTAMP_FILE = join(directory, 'faketime');
  writeFileSync(FAKETIME_TIMESTAMP_FILE, '+0');
  const [LD_PRELOAD] = globSync('/usr/lib/*/faketime/libfaketimeMT.so.1');
  const env = {
    LD_PRELOAD,
    FAKETIME_TIMESTAMP_FILE,
    FAKETIME_CACHE_DURATION: '1',
    DONT_FAKE_MONOTONIC: '1',
  };
  const [granter, adapter] = [
    await openAdapter('clock', 'a'),
    await openAdapter('clock', 'b', { env }),
  ];
  // On a busy host, a short lease can end before its key is written.
  const putLeased = (client: typeof adapter, name: string, TTL: number) =>
    expect
      .poll(async () =>
        client.put(name, '', 0, (await client.call('Lease.LeaseGrant', { TTL })).ID),
      )
      .toMatchObject({ succeeded: true });
  await putLeased(granter, '/long', 3600);
  await putLeased(granter, '/short', 3);
  await granter.program.kill();
  await adapter.get('/long');
  writeFileSync(FAKETIME_TIMESTAMP_FILE, '-2d');
  await expect.poll(() => adapter.get('/short')).toBeUndefined();
  writeFileSync(FAKETIME_TIMESTAMP_FILE, '+2d');
  await putLeased(adapter, '/short', 3);
  await expect.poll(() => adapter.get('/short')).toBeUndefined();
  expect(await adapter.get('/long')).toBeDefined();
});

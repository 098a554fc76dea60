/** Each kind of login, for a server, the library and the Python module; and single connections. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect as connectPlain } from 'nats';
import { createUser } from 'nkeys.js';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '#cli/client.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { AnonymousProbe } from '#runtime/nats/anonymous-probe.ts';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { type NatsLogin, readAddress, toVariables } from '#runtime/nats/login/address.ts';
import { connectRole } from '#runtime/nats/role-connection.ts';
import { inspectNats } from '#supervisor/nats/external-check.ts';
import { createAuthority } from '../support/certificates.ts';
import { ensurePythonModule } from '../support/python.ts';
import { createDirectory, createOperatorMode, PATIENT, startNode } from './deployment.ts';

vi.setConfig({ testTimeout: 180_000 });
afterEach(() => void vi.unstubAllEnvs());
const log = createLogger({ level: 'silent', fields: {} });

/** Connects as the supervisor's children do, and leaves their variables set. */
async function connectServer(host: string, login: NatsLogin) {
  const variables = toVariables(readAddress(host, 'test', login));
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
  const { transport, close } = await connectRole(
    'master',
    'test',
    { nats: variables.MESOZOO_NATS! },
    log,
  );
  onTestFinished(close);
  return transport;
}

function createTls(directory: string, settings: string) {
  const authority = createAuthority(directory, 'authority');
  const server = authority.sign('server', '/CN=nats', { alternativeNames: 'IP:127.0.0.1' });
  const [ca, file] = [authority.certificate, server.keyAndCertificate];
  const client = authority.sign('client', '/CN=jobs').keyAndCertificate;
  return {
    settings: `tls { cert_file: "${file}", key_file: "${file}", ca_file: "${ca}", timeout: 30, ${settings} }`,
    tls: { ca, cert: client, key: client },
  };
}

function saveAsPowerShell(path: string): void {
  writeFileSync(path, `\uFEFF${readFileSync(path)}`.replaceAll('\n', '\r\n'), 'utf16le');
}

const kinds: Record<string, (directory: string) => [settings: string, login: NatsLogin]> = {
  'a password': () => [
    'authorization { user: jobs, password: "a,b@c:%/" }',
    { user: 'jobs', password: 'a,b@c:%/' },
  ],
  'a token': () => ['authorization { token: "a:b" }', { token: 'a:b' }],
  'an nkey': (directory) => {
    const [user, nkey] = [createUser(), join(directory, 'user.nk')];
    writeFileSync(nkey, `${Buffer.from(user.getSeed())}\n`);
    return [`authorization { users: [{ nkey: ${user.getPublicKey()} }] }`, { nkey }];
  },
  'a .creds file': (directory) => {
    const [{ settings, writeCreds }, creds] = [createOperatorMode(), join(directory, 'creds')];
    writeCreds(creds);
    return [settings, { creds }];
  },
  'a .creds file from PowerShell': (directory) => {
    const [settings, login] = kinds['a .creds file']!(directory);
    saveAsPowerShell(login.creds!);
    return [settings, login];
  },
  'a certificate and TLS first': (directory) => {
    const { settings, tls } = createTls(directory, 'verify: true, handshake_first: true');
    return [settings, { tls: { ...tls, handshakeFirst: true } }];
  },
};

test.each(Object.entries(kinds))('all log in with %s', async (_, create) => {
  const [settings, login] = create(createDirectory());
  const { host } = await startNode(settings);
  await (await connect({ nats: host, ...login })).close();
  await connectServer(host, login);
  const code = `
import asyncio, mesozoo
async def main():
    async with mesozoo.connect() as cluster: await cluster.connection.flush()
asyncio.run(main())`;
  await promisify(execFile)(join(await ensurePythonModule(), 'python'), ['-B', '-c', code], {
    cwd: join(import.meta.dirname, '../../integrations/python'),
    ...PATIENT,
  });
});

test('errors name the missing TLS setting, and a reconnect reads a renewed certificate', async () => {
  const directory = createDirectory();
  const { settings, tls } = createTls(directory, 'verify: true');
  const node = await startNode(settings);
  const explain = () => connect({ nats: node.host }).catch(String);
  await expect.poll(explain, PATIENT).toContain('set MESOZOO_CA');
  vi.stubEnv('MESOZOO_CA', tls.ca);
  await expect.poll(explain, PATIENT).toContain('set MESOZOO_CERT');

  const transport = await connectServer(node.host, { tls });
  await node.kill();
  await expect.poll(() => transport.isConnected(), PATIENT).toBe(false);
  // Replaces the CA and both certificates.
  createTls(directory, '');
  await node.start();
  await expect.poll(() => transport.isConnected(), PATIENT).toBe(true);
});

test('PEM files may be UTF-16, and an error names the one that is damaged', async () => {
  const { settings, tls } = createTls(createDirectory(), 'verify: true');
  const { host } = await startNode(settings);
  for (const path of [tls.ca, tls.cert]) saveAsPowerShell(path);
  await (await connect({ nats: host, tls })).close();
  await expect(connect({ nats: host, tls: { ...tls, key: tls.ca } })).rejects.toThrow(
    `${tls.ca} has no unencrypted private key in PEM`,
  );
});

test('a server outlasts an expired JWT and an empty file, until the file is renewed', async () => {
  const { settings, writeCreds } = createOperatorMode();
  const node = await startNode(settings);
  const creds = join(createDirectory(), 'creds');
  writeCreds(creds, -1);
  const connecting = connectServer(node.host, { creds });
  const countRejections = () => node.readLog().split('authentication error').length - 1;
  await expect.poll(countRejections, PATIENT).toBeGreaterThan(2);
  const renewal = setInterval(() => writeCreds(creds, 3), 500);
  const transport = await connecting.finally(() => clearInterval(renewal));

  writeFileSync(creds, '');
  const rejections = countRejections();
  await expect.poll(countRejections, PATIENT).toBeGreaterThan(rejections + 3);
  expect(transport.isConnected()).toBe(false);
  writeCreds(creds);
  await expect.poll(() => transport.isConnected(), PATIENT).toBe(true);
});

test('a connection stays on a server in lame-duck mode until another one accepts it', async () => {
  const first = await startNode('lame_duck_grace_period: "5m", lame_duck_duration: "6m"');
  const refusing = await startNode('authorization { token: other }');
  const second = await startNode();
  await second.kill();
  const transport = await connectServer(`${first.host},${refusing.host},${second.host}`, {});
  const changes: boolean[] = [];
  transport.onConnection((isConnected) => changes.push(isConnected));
  const countRejections = () => refusing.readLog().split('authentication error').length - 1;
  first.enterLameDuckMode();
  await expect.poll(countRejections, PATIENT).toBeGreaterThan(2);
  expect(changes).toEqual([]);
  await second.start();
  await expect.poll(() => changes, PATIENT).toEqual([false, true]);
});

test('a client stops asking $SRV.PING once that is denied', async () => {
  const node = await startNode(
    'authorization { users: [{ user: a, password: b, permissions: { publish: "mz.>" } }] }',
  );
  const address = readAddress(`a:b@${node.host},127.0.0.1:1`, 'test');
  const { ports, close } = await connectCluster({ ...address, cluster: 'mz' });
  onTestFinished(close);
  await expect.poll(() => ports.transport.servers!.listOthers(), PATIENT).toEqual([]);
  expect(ports.transport.isConnected()).toBe(true);
});

test('anonymous clients in another account do not open the HTTP ports', async () => {
  const { host } = await startNode(`no_auth_user: guest
accounts { JOBS { users: [{ user: a, password: b }] }, GUESTS { users: [{ user: guest }] } }`);
  const probe = new AnonymousProbe(
    host,
    log,
    await connectServer(host, { user: 'a', password: 'b' }),
  );
  await probe.start();
  expect(probe.isAllowed()).toBe(false);
});

test('the answer of a JetStream stream does not pass for a reply, and causes a warning', async () => {
  const { host } = await startNode(`jetstream { store_dir: "${createDirectory()}", domain: hub }`);
  const nats = await connectPlain({ servers: host });
  onTestFinished(() => nats.close());
  const { streams } = await nats.jetstreamManager(PATIENT);
  await streams.add({ name: 'EVENTS', subjects: ['mz.task.events.>'] });
  expect((await inspectNats({ url: host }, 'mz')).streamWarning).toBeUndefined();

  await streams.add({ name: 'REQUESTS', subjects: ['mz.task.kill'], max_msg_size: 100 });
  const readWarning = async () => (await inspectNats({ url: host }, 'mz')).streamWarning;
  await expect.poll(readWarning, PATIENT).toContain('REQUESTS');
  // Replies after the stream has.
  nats.subscribe('_INBOX.>', {
    callback: (_, message) => {
      if (message.string().includes('REQUESTS')) nats.publish(message.subject, '{"isReal":true}');
    },
  });
  await nats.flush();
  const client = await connectCluster({ url: host, cluster: 'mz' });
  onTestFinished(client.close);
  for (const taskId of ['stored', 'refused'.repeat(100)])
    expect(await client.call('task.kill', { taskId })).toEqual({
      isReal: true,
    });
});

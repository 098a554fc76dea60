/**
 * `invite`, `join` and `leave` through the command line. Each host is a data directory and a port
 * offset on loopback.
 */

import { execFile } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect, type NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { HostReplies } from '#protocol/cluster/host-api.ts';
import { hostInboxPrefix } from '#protocol/nats/subjects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { acceptsConnections } from '#runtime/basics/accepts-connections.ts';
import { CertificateAuthority } from '#runtime/net/tls/authority.ts';
import { createNkeyAuthenticator } from '#runtime/net/tls/host-key.ts';
import { generateHttpsKey } from '#runtime/net/tls/renewal.ts';
import { findOrphans, stopOrphans } from '#supervisor/children/orphans.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { signalProcess } from '#supervisor/core/process-identity.ts';
import { callJoinServer, fingerprintServer } from '#supervisor/hosts/join/request.ts';
import { readEnrollment } from '#supervisor/hosts/model/enrollment.ts';
import { getHostPorts } from '#supervisor/hosts/model/ports.ts';
import type { HostRegistry } from '#supervisor/hosts/model/registry.ts';
import { useLatestNats } from '../hosts/latest-nats.ts';
import { reservePortOffset } from '../support/nats-server.ts';

await useLatestNats();

const entry = join(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const TIMEOUT_MS = 120_000;
/** Each attempt starts a command. */
const SLOWLY = { timeout: 60_000, interval: 500 };
const SMALL = ['--cpus', '0.1', '--mem', '64'];
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-hosts-'));
const offsets = new Map<string, number>();
const getData = (name: string) => new DataDirectory(join(directory, name));
/** The host whose NATS server the operator connects to. */
let operatorHost = 'first';

function mesozoo(...args: string[]): Promise<{ code: number; out: string; all: string }> {
  const env = { ...process.env, XDG_CONFIG_HOME: directory, MESOZOO_NATS: '' };
  return new Promise((resolve) =>
    execFile(process.execPath, [entry, ...args], { env }, (error, out, stderr) =>
      resolve({ code: Number(error?.code ?? 0), out, all: out + stderr }),
    ),
  );
}

function tryOperator(...args: string[]) {
  const url = `nats://client:${getData(operatorHost).loadSecrets().client}@127.0.0.1:${4222 + offsets.get(operatorHost)!}`;
  return mesozoo('--nats', url, ...args);
}

async function operator(...args: string[]): Promise<string> {
  const { code, out, all } = await tryOperator(...args);
  expect(code, all).toBe(0);
  return out.trim();
}

async function getLocationArgs(name: string): Promise<string[]> {
  if (!offsets.has(name)) offsets.set(name, await reservePortOffset(5, [4222, 5050, 5150, 5250]));
  return ['--data', getData(name).path, '--port-offset', String(offsets.get(name)), '--no-link'];
}

const invite = async (...args: string[]): Promise<string> =>
  JSON.parse(await operator('host', 'invite', '--json', ...args)).token;
const joinAs = async (name: string, token: string) =>
  mesozoo('join', token, '--name', name, ...(await getLocationArgs(name)));
const listHosts = async () =>
  (JSON.parse(await operator('host', 'ls', '--json')) as HostReplies['list']).hosts;
const getPorts = (name: string) => getHostPorts({ portOffset: offsets.get(name)! });
const connectToFirst = (login = {}) => connect({ port: 4222 + offsets.get('first')!, ...login });

function signalAll(name: string, signal: NodeJS.Signals): void {
  const { supervisor, children } = getData(name).readProcesses();
  for (const each of [...(supervisor ? [supervisor] : []), ...children])
    signalProcess(each, signal);
}

/** Starts a task that runs as long as the file exists. */
async function startBlockingTask(hostName: string, file: string): Promise<string> {
  const script = `touch ${directory}/${file}; while [ -e ${directory}/${file} ]; do sleep 0.1; done`;
  const taskId = await operator('submit', '-d', ...SMALL, '--on', hostName, '--', script);
  await expect.poll(() => existsSync(join(directory, file))).toBe(true);
  return taskId;
}

async function endTask(taskId: string, file: string): Promise<void> {
  rmSync(join(directory, file));
  await operator('wait', taskId);
}

let agentHost: string;
const psByContext = () => mesozoo('ps', '--context', agentHost);
let connectWithHostKey: (server: string) => Promise<NatsConnection>;

beforeAll(async () => {
  const options = [
    '--detach',
    '--no-example',
    '--masters',
    '1',
    ...(await getLocationArgs('first')),
  ];
  expect(await mesozoo('up', ...options)).toMatchObject({ code: 0 });
}, TIMEOUT_MS);

afterAll(async () => {
  for (const name of offsets.keys()) {
    const { supervisor, children } = getData(name).readProcesses();
    if (supervisor !== undefined) signalProcess(supervisor, 'SIGKILL');
    await stopOrphans(findOrphans({ children }), 'keepTasks', {
      agent: 0,
      master: 0,
      coord: 0,
      nats: 0,
    });
  }
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
});

test("no port is open before the first invite, and join tokens expire by the cluster's clock", async () => {
  await expect.poll(listHosts, SLOWLY).toMatchObject([{ condition: 'up', coords: [1, 2, 3] }]);
  expect(await acceptsConnections(getPorts('first').join)).toBe(false);
  const token = await invite('--address', '127.0.0.1');
  await invite();
  const connection = await connectToFirst({
    user: 'client',
    pass: getData('first').loadSecrets().client,
  });
  const requestZnode = async (name: string, request: object) =>
    (
      await connection.request(`mz.znode.${name}`, JSON.stringify(request), { timeout: 30_000 })
    ).json<{
      data: string;
      stat: { mtimeMs: number };
    }>();
  const { data, stat } = await requestZnode('get', { path: treePaths.hostRegistry });
  const registry = JSON.parse(data) as HostRegistry;
  registry.invitations[0]!.expiresAtMs = stat.mtimeMs;
  const expiredToken = { path: treePaths.hostRegistry, data: JSON.stringify(registry) };
  expect(await requestZnode('set', expiredToken)).toMatchObject({ error: { code: 'NO_AUTH' } });
  const auth = [{ scheme: 'digest', auth: `system:${getData('first').loadSecrets().system}` }];
  await requestZnode('set', { ...expiredToken, auth });
  await connection.close();
  expect((await joinAs('late', token)).all).toContain('join token has expired');
  expect(await acceptsConnections(getPorts('first').nats)).toBe(false);
});

test(
  'only one of two hosts with the same join token joins, and a running task continues',
  async () => {
    const taskId = await startBlockingTask('agent-1', 'before');
    const token = await invite();
    const [b, c] = await Promise.all([joinAs('b', token), joinAs('c', token)]);
    expect([b.code, c.code].sort(), b.all + c.all).toEqual([0, 1]);
    expect(b.all + c.all).toContain('another host has already used this join token');
    agentHost = b.code === 0 ? 'b' : 'c';
    expect(await joinAs(agentHost, token)).toMatchObject({ code: 0 });
    const output = await operator('submit', ...SMALL, '--on', agentHost, '--', 'echo hi');
    expect(output).toBe('hi');
    await endTask(taskId, 'before');
    await expect(connectToFirst()).rejects.toThrow(/Authorization/);
    // The saved context lets the command line find the cluster, but contains no credentials.
    expect((await psByContext()).all).toMatch(/belongs to the cluster of .* not trusted/);
    // That context does not become the default when the cluster runs on the same host.
    expect((await mesozoo('ps')).all).not.toContain('tls:');
  },
  TIMEOUT_MS,
);

test(
  'mesozoo/client runs a task over TLS, and only if it trusts the certificate',
  async () => {
    const login = JSON.parse(await operator('whoami', '--env', '--json'));
    expect(login.MESOZOO_NATS).toMatch(/^tls:/);
    const program = `require(${JSON.stringify(join(entry, '../client.cjs'))}).connect().then(async (client) => {
      const task = await client.submit({ name: 'tls', command: 'echo hi', resources: { cpus: 0.1 } });
      console.log((await client.wait(task)).state, await client.output(task));
      await client.close();
    }, (error) => console.log(error.code, error.message))`;
    const runWithCa = async (ca: string) => {
      const env = { ...process.env, ...login, MESOZOO_CA: ca };
      return (await promisify(execFile)(process.execPath, ['-e', program], { env })).stdout;
    };
    expect(await runWithCa(login.MESOZOO_CA)).toMatch(/^TASK_FINISHED hi\n/);
    for (const ca of ['', getData('first').resolve('tls/https-ca.pem')])
      expect(await runWithCa(ca)).toMatch(/^[A-Z_]+ .*certificate/);
  },
  TIMEOUT_MS,
);

test('an agent host stores no shared secret, and its key authorizes only its own agent', async () => {
  const data = getData(agentHost);
  const files = readdirSync(data.path, { recursive: true, withFileTypes: true });
  const content = files
    .filter((file) => file.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1'))
    .join();
  for (const secret of Object.values(getData('first').loadSecrets()))
    expect(content).not.toContain(secret);
  const tls = { ca: readFileSync(data.resolve('tls/authority.pem'), 'utf8') };
  const authenticator = createNkeyAuthenticator(data.resolve('tls/key.pem'));
  const inboxPrefix = hostInboxPrefix(readEnrollment(data)!.id);
  connectWithHostKey = (server) =>
    connect({ port: getPorts(server).nats, tls, authenticator, inboxPrefix, reconnect: false });
  const connection = await connectWithHostKey('first');
  for (const subject of ['mz.task.submit', 'mz.host.invite', 'mz.supervisors.any'])
    await expect(connection.request(subject, '{}', { timeout: 30_000 })).rejects.toThrow(
      /Permissions Violation/,
    );
  await connection.close();
  const asMaster = { user: 'master', pass: getData('first').loadSecrets().master };
  await expect(connect({ port: getPorts('first').nats, tls, ...asMaster })).rejects.toThrow(
    /Authorization/,
  );
});

test('a key that is not in the registry cannot renew, even with a valid certificate', async () => {
  const { id, servers } = readEnrollment(getData(agentHost))!;
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const authority = new CertificateAuthority(getData('first').loadSecrets().system);
  const clientCertificate = {
    cert: await authority.issue({ name: id, publicKey }),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string,
  };
  const server = {
    host: '127.0.0.1',
    port: getPorts('first').join,
    key: fingerprintServer(servers[0]!),
    clientCertificate,
  };
  const httpsKey = generateHttpsKey().publicKey.export({ type: 'spki', format: 'pem' }) as string;
  await expect(callJoinServer(server, 'renew', () => ({ httpsKey }))).rejects.toMatchObject({
    code: 'NO_HOST',
  });
});

test('only operators may invite and remove hosts, and both are audited', async () => {
  await operator('user', 'add', 'ada');
  const connection = await connectToFirst({
    user: 'master',
    pass: getData('first').loadSecrets().master,
    inboxPrefix: '_MZ_INBOX.master',
  });
  for (const [name, request] of Object.entries({ invite: {}, leave: { name: agentHost } })) {
    const subject = `mz.as.ada.host.${name}`;
    const reply = await connection.request(subject, JSON.stringify(request), { timeout: 30_000 });
    expect(reply.json()).toMatchObject({ error: { code: 'NOT_ALLOWED' } });
  }
  await connection.close();
  const audit = await operator('audit');
  expect(audit).toMatch(/local .* host.invite/);
  expect(audit).toMatch(/ada .* host.leave/);
  expect(audit).not.toContain('mz1.');
});

test(
  'with three coord hosts, the first may hang and can be removed from another host',
  async () => {
    for (const name of ['d', 'e']) {
      const joined = await joinAs(name, await invite('--coord', '--master'));
      expect(joined.code, joined.all).toBe(0);
    }
    const coords = async () => (await listHosts()).map((host) => host.coords);
    await expect.poll(coords, SLOWLY).toEqual([[1], [], [4], [5]]);
    await expect.poll(() => readEnrollment(getData(agentHost))?.servers.length).toBe(3);
    expect((await psByContext()).all).toContain('not trusted with its accounts');
    // Pause instead of killing, so that no connection is closed, as in a power loss.
    signalAll('first', 'SIGSTOP');
    operatorHost = 'd';
    const isAway = async () => (await listHosts())[0]?.state === 'away';
    await expect.poll(isAway, SLOWLY).toBe(true);
    expect(await operator('submit', ...SMALL, '--on', agentHost, '--', 'echo on')).toBe('on');
    await operator('leave', '--no-rotate', readEnrollment(getData('first'))!.name);
    await expect.poll(coords, SLOWLY).toEqual([[], [4], [5]]);
    // The host resumes, is rejected by its peers, learns that it was removed, and stops.
    signalAll('first', 'SIGCONT');
    await expect
      .poll(() => readEnrollment(getData('first'))?.hasLeft, { timeout: 60_000 })
      .toBe(true);
    await expect.poll(() => existsSync(getData('first').resolve('secrets.json'))).toBe(false);
  },
  2 * TIMEOUT_MS,
);

test(
  'a joined host restarts, leaves after its task has ended, and has its key revoked on all servers',
  async () => {
    const data = ['--data', getData(agentHost).path];
    expect(await mesozoo('down', ...data)).toMatchObject({ code: 0 });
    expect(await mesozoo('up', '--detach', '--no-link', ...data)).toMatchObject({ code: 0 });
    const taskId = await startBlockingTask(agentHost, 'last');
    const connections = await Promise.all(['d', 'e'].map(connectWithHostKey));
    const left = mesozoo('leave', ...data);
    await expect.poll(() => operator('agent', 'ls'), SLOWLY).toContain('draining');
    await expect
      .poll(async () => (await listHosts())[0], SLOWLY)
      .toMatchObject({ state: 'leaving', tasks: 1 });
    await endTask(taskId, 'last');
    expect(await left).toMatchObject({ code: 0 });
    await Promise.all(connections.map((connection) => connection.closed()));
    for (const server of ['d', 'e'])
      await expect(connectWithHostKey(server)).rejects.toThrow(/Author/);
    await expect.poll(() => findOrphans(getData(agentHost).readProcesses())).toEqual([]);
    expect((await mesozoo('up', ...data)).all).toContain('has left its cluster');
  },
  TIMEOUT_MS,
);

test(
  'a stopped host is down until it is drained or removed, and then fails to start',
  async () => {
    expect(await joinAs('absent', await invite())).toMatchObject({ code: 0 });
    const data = ['--data', getData('absent').path];
    await mesozoo('down', ...data);
    await expect
      .poll(() => tryOperator('status'), SLOWLY)
      .toMatchObject({ code: 4, all: expect.stringContaining('"mesozoo leave absent --now"') });
    const taskId = await operator(
      'submit',
      '-d',
      ...SMALL,
      '--no-cwd',
      '--on',
      'absent',
      '--',
      'true',
    );
    expect(await operator('explain', taskId)).toContain('a host that is down (absent)');
    await operator('agent', 'drain', 'absent');
    expect(await operator('status')).toMatch(/^absent .* drained /m);
    await operator('leave', '--now', 'absent');
    expect(await operator('status')).not.toContain('absent');
    expect(await mesozoo('up', '--detach', '--no-link', ...data)).toMatchObject({
      code: 1,
      all: expect.stringContaining('has left its cluster'),
    });
  },
  TIMEOUT_MS,
);

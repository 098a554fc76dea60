/** `invite`, `join` and `leave` as people run them: four machines on loopback, each a directory and a port offset. */
import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type NatsConnection } from 'nats';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { MachineReplies } from '../../protocol/cluster/host-api.ts';
import { inboxOfMachine } from '../../protocol/nats/subjects.ts';
import { treePaths } from '../../protocol/znodes/paths.ts';
import { createNkeyAuthenticator } from '../../runtime/net/tls/host-key.ts';
import { findOrphans, stopOrphans } from '../../supervisor/children/orphans.ts';
import { DataDirectory } from '../../supervisor/config/data-directory.ts';
import { signalProcess } from '../../supervisor/core/process-identity.ts';
import { readEnrollment } from '../../supervisor/hosts/model/enrollment.ts';
import { getHostPorts } from '../../supervisor/hosts/model/ports.ts';
import type { HostRegistry } from '../../supervisor/hosts/model/registry.ts';
import { acceptsConnections } from '../../supervisor/nats/nats-server.ts';
import { freePortOffset } from '../support/nats-server.ts';

const entry = join(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const LIMIT_MS = 120_000;
const SMALL = ['--cpus', '0.1', '--mem', '64'];
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-machines-'));
const offsets = new Map<string, number>();
const dataOf = (name: string) => new DataDirectory(join(directory, name));
/** Through whose NATS the operator asks. */
let at = 'first';

function mesozoo(...args: string[]): Promise<{ code: number; out: string; all: string }> {
  const env = { ...process.env, XDG_CONFIG_HOME: directory, MESOZOO_NATS: '' };
  return new Promise((resolve) =>
    execFile(process.execPath, [entry, ...args], { env }, (error, out, rest) =>
      resolve({ code: Number(error?.code ?? 0), out, all: out + rest }),
    ),
  );
}

async function operator(...args: string[]): Promise<string> {
  const url = `nats://client:${dataOf(at).secrets().client}@127.0.0.1:${4222 + offsets.get(at)!}`;
  const { code, out, all } = await mesozoo('--nats', url, ...args);
  expect(code, all).toBe(0);
  return out.trim();
}

async function placeOf(name: string): Promise<string[]> {
  if (!offsets.has(name)) offsets.set(name, await freePortOffset(5, [4222, 5050]));
  return ['--data', dataOf(name).path, '--port-offset', String(offsets.get(name)), '--no-link'];
}

const invite = async (...args: string[]): Promise<string> =>
  JSON.parse(await operator('invite', '--json', ...args)).token;
const joinAs = async (name: string, token: string) =>
  mesozoo('join', token, '--name', name, ...(await placeOf(name)));
const machines = async () =>
  (JSON.parse(await operator('machines', '--json')) as MachineReplies['list']).machines;
const portsAt = (name: string) => getHostPorts({ portOffset: offsets.get(name)! });
const plainly = (login = {}) => connect({ port: 4222 + offsets.get('first')!, ...login });

function signalAll(name: string, signal: NodeJS.Signals): void {
  const { supervisor, children } = dataOf(name).processes();
  for (const each of [...(supervisor ? [supervisor] : []), ...children])
    signalProcess(each, signal);
}

/** It runs as long as the file is there. */
async function holdTask(on: string, file: string): Promise<string> {
  const script = `touch ${directory}/${file}; while [ -e ${directory}/${file} ]; do sleep 0.1; done`;
  const taskId = await operator('submit', '-d', ...SMALL, '--on', on, '--', script);
  await expect.poll(() => existsSync(join(directory, file))).toBe(true);
  return taskId;
}

async function endTask(taskId: string, file: string): Promise<void> {
  rmSync(join(directory, file));
  await operator('wait', taskId);
}

let agentMachine: string;
const psByContext = () => mesozoo('ps', '--context', agentMachine);
let withItsKey: (server: string) => Promise<NatsConnection>;

beforeAll(async () => {
  const options = ['--detach', '--no-example', '--masters', '1', ...(await placeOf('first'))];
  expect(await mesozoo('up', ...options)).toMatchObject({ code: 0 });
}, LIMIT_MS);

afterAll(async () => {
  for (const name of offsets.keys()) {
    const { supervisor, children } = dataOf(name).processes();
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

test("nothing is open until somebody invites, and an hour is the cluster's to judge", async () => {
  expect(await acceptsConnections(portsAt('first').door)).toBe(false);
  const token = await invite('--address', '127.0.0.1');
  await invite();
  const connection = await plainly({ user: 'client', pass: dataOf('first').secrets().client });
  const ask = async (name: string, request: object) =>
    (
      await connection.request(`mz.znode.${name}`, JSON.stringify(request), { timeout: 30_000 })
    ).json<{
      data: string;
      stat: { mtimeMs: number };
    }>();
  const { data, stat } = await ask('get', { path: treePaths.roster });
  const roster = JSON.parse(data) as HostRegistry;
  roster.invitations[0]!.expiresAtMs = stat.mtimeMs;
  const aged = { path: treePaths.roster, data: JSON.stringify(roster) };
  expect(await ask('set', aged)).toMatchObject({ error: { code: 'NO_AUTH' } });
  const auth = [{ scheme: 'digest', auth: `system:${dataOf('first').secrets().system}` }];
  await ask('set', { ...aged, auth });
  await connection.close();
  expect((await joinAs('late', token)).all).toContain('older than an hour');
  expect(await acceptsConnections(portsAt('first').nats)).toBe(false);
});

test(
  'of two machines with one invitation one joins; a task that ran goes on',
  async () => {
    const taskId = await holdTask('agent-1', 'before');
    const token = await invite();
    const [b, c] = await Promise.all([joinAs('b', token), joinAs('c', token)]);
    expect([b.code, c.code].sort(), b.all + c.all).toEqual([0, 1]);
    expect(b.all + c.all).toContain('another machine has used this invitation');
    agentMachine = b.code === 0 ? 'b' : 'c';
    expect(await joinAs(agentMachine, token)).toMatchObject({ code: 0 });
    const output = await operator('submit', ...SMALL, '--on', agentMachine, '--', 'echo hi');
    expect(output).toBe('hi');
    await endTask(taskId, 'before');
    await expect(plainly()).rejects.toThrow(/Authorization/);
    // By its context the command line finds the cluster, and is nobody there.
    expect((await psByContext()).all).toMatch(/tls:.* refuses a connection without credentials/);
    // That is not the usual one where the cluster runs on the same machine.
    expect((await mesozoo('ps')).all).not.toContain('tls:');
  },
  LIMIT_MS,
);

test('an agent machine has no shared secret, and its key speaks for its agent only', async () => {
  const data = dataOf(agentMachine);
  const files = readdirSync(data.path, { recursive: true, withFileTypes: true });
  const content = files
    .filter((file) => file.isFile())
    .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1'))
    .join();
  for (const secret of Object.values(dataOf('first').secrets()))
    expect(content).not.toContain(secret);
  const tls = { ca: readFileSync(data.resolve('tls/authority.pem'), 'utf8') };
  const authenticator = createNkeyAuthenticator(data.resolve('tls/key.pem'));
  const inboxPrefix = inboxOfMachine(readEnrollment(data)!.id);
  withItsKey = (server) =>
    connect({ port: portsAt(server).nats, tls, authenticator, inboxPrefix, reconnect: false });
  const connection = await withItsKey('first');
  for (const subject of ['mz.task.submit', 'mz.machine.invite', 'mz.supervisors.any'])
    await expect(connection.request(subject, '{}', { timeout: 30_000 })).rejects.toThrow(
      /Permissions Violation/,
    );
  await connection.close();
  const asMaster = { user: 'master', pass: dataOf('first').secrets().master };
  await expect(connect({ port: portsAt('first').nats, tls, ...asMaster })).rejects.toThrow(
    /Authorization/,
  );
});

test('only operators invite and take out, and the audit has both', async () => {
  await operator('user', 'add', 'ada');
  const connection = await plainly({
    user: 'master',
    pass: dataOf('first').secrets().master,
    inboxPrefix: '_MZ_INBOX.master',
  });
  for (const [name, request] of Object.entries({ invite: {}, leave: { name: agentMachine } })) {
    const subject = `mz.as.ada.machine.${name}`;
    const reply = await connection.request(subject, JSON.stringify(request), { timeout: 30_000 });
    expect(reply.json()).toMatchObject({ error: { code: 'NOT_ALLOWED' } });
  }
  await connection.close();
  const audit = await operator('audit');
  expect(audit).toMatch(/local .* machine.invite/);
  expect(audit).toMatch(/ada .* machine.leave/);
  expect(audit).not.toContain('mz1.');
});

test(
  'with three coord machines the first may fall silent, and is taken out from elsewhere',
  async () => {
    for (const name of ['d', 'e']) {
      const joined = await joinAs(name, await invite('--coord', '--master'));
      expect(joined.code, joined.all).toBe(0);
    }
    const coords = async () => (await machines()).map((machine) => machine.coords);
    await expect.poll(coords).toEqual([[1], [], [4], [5]]);
    await expect.poll(() => readEnrollment(dataOf(agentMachine))?.servers.length).toBe(3);
    expect((await psByContext()).all).toContain('refuses a connection without credentials');
    // Not killed: no connection is closed, as when a machine loses its power.
    signalAll('first', 'SIGSTOP');
    at = 'd';
    const isAway = async () => (await machines())[0]?.state === 'away';
    await expect.poll(isAway, { timeout: 60_000 }).toBe(true);
    expect(await operator('submit', ...SMALL, '--on', agentMachine, '--', 'echo on')).toBe('on');
    await operator('leave', readEnrollment(dataOf('first'))!.name);
    expect(await coords()).toEqual([[], [4], [5]]);
    // It comes back, is let in nowhere, hears why, and stops.
    signalAll('first', 'SIGCONT');
    await expect
      .poll(() => readEnrollment(dataOf('first'))?.hasLeft, { timeout: 60_000 })
      .toBe(true);
    expect(existsSync(dataOf('first').resolve('secrets.json'))).toBe(false);
  },
  2 * LIMIT_MS,
);

test(
  'a machine is stopped and started as any, leaves when its task has ended, and is revoked everywhere',
  async () => {
    const data = ['--data', dataOf(agentMachine).path];
    expect(await mesozoo('down', ...data)).toMatchObject({ code: 0 });
    expect(await mesozoo('up', '--detach', '--no-link', ...data)).toMatchObject({ code: 0 });
    const taskId = await holdTask(agentMachine, 'last');
    const connections = await Promise.all(['d', 'e'].map(withItsKey));
    const left = mesozoo('leave', ...data);
    await expect.poll(() => operator('agent', 'ls')).toContain('draining');
    expect((await machines())[0]).toMatchObject({ state: 'leaving', tasks: 1 });
    await endTask(taskId, 'last');
    expect(await left).toMatchObject({ code: 0 });
    await Promise.all(connections.map((connection) => connection.closed()));
    for (const server of ['d', 'e']) await expect(withItsKey(server)).rejects.toThrow(/Author/);
    expect(findOrphans(dataOf(agentMachine).processes())).toEqual([]);
    expect((await mesozoo('up', ...data)).all).toContain('has left its cluster');
  },
  LIMIT_MS,
);

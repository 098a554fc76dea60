/** Which local accounts a real coord serves without a login. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../cluster/harness.ts';
import { openSession } from './session.ts';
import type { Address } from './wire/connection.ts';
import { auth, create, getData, type Request, setData } from './wire/requests.ts';

const SESSION_REQUIRES_AUTH = -124;
const ADMIN_PORT_DISTANCE = 8181 - 2181;
const RELAY = `
  const [account, host, port] = process.argv.slice(1);
  process.setuid(account);
  const server = net.createServer((client) => {
    const coord = net.connect(port, host).on('error', () => client.destroy());
    client.on('error', () => coord.destroy()).pipe(coord).pipe(client);
  }).listen(0, '127.0.0.1', () => console.log(String(server.address().port)));`;

/** Returns an address whose connections reach `target` from a socket of `account`. */
async function relayAs(account: string, target: Address): Promise<Address> {
  const relay = spawn(process.execPath, ['-e', RELAY, account, target.host, String(target.port)]);
  onTestFinished(() => void relay.kill());
  const [port] = await once(relay.stdout, 'data');
  return { host: '127.0.0.1', port: Number(String(port)) };
}

async function startCoord(env: Record<string, string>) {
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 0, auth: 'required', env });
  onTestFinished(() => cluster.stop());
  const address = cluster.zookeeperAddresses[0]!;
  expect(await send(address, create('/key', { data: 'secret' }))).toBe(0);
  return { cluster, address };
}

/** Returns the error number of the last request. */
async function send(address: Address, ...requests: Request[]): Promise<number | undefined> {
  const session = await openSession(address);
  onTestFinished(() => session.drop());
  let error: number | undefined;
  for (const request of requests) ({ error } = await session.request(request));
  return error;
}

function askWord({ host, port }: Address, word: string): Promise<string> {
  const socket = connect(port, host);
  socket.write(word);
  return text(socket);
}

test('other accounts need a login, unless they are listed', { timeout: 180_000 }, async () => {
  const { cluster, address } = await startCoord({ MESOZOO_ZOOKEEPER_ACCOUNTS: 'missing,daemon' });
  const nobody = await relayAs('nobody', address);
  for (const request of [getData('/key'), setData('/key', 'changed'), create('/other')])
    expect(await send(nobody, request)).toBe(SESSION_REQUIRES_AUTH);
  const { user, password } = (await cluster.connectAs('ada')).login!;
  expect(await send(nobody, auth('digest', `${user}:${password}`), getData('/key'))).toBe(0);
  expect(await send(await relayAs('daemon', address), getData('/key'))).toBe(0);

  expect(await askWord(nobody, 'ruok')).toBe('imok');
  expect(await askWord(nobody, 'dump')).toContain('is not executed for this account');
  expect(await askWord(address, 'dump')).toContain('SessionTracker dump');
  const admin = { ...address, port: address.port + ADMIN_PORT_DISTANCE };
  const adminAsNobody = await relayAs('nobody', admin);
  const get = async ({ host, port }: Address, path: string) =>
    (await fetch(`http://${host}:${port}${path}`, { method: 'HEAD' })).status;
  expect(await get(admin, '/commands/watches_by_path')).toBe(200);
  expect(await get(adminAsNobody, '/commands/watches_by_path')).toBe(403);
  expect(await get(adminAsNobody, '/metrics')).toBe(200);
});

test('"optional" opens the port to every account', { timeout: 180_000 }, async () => {
  const { address } = await startCoord({ MESOZOO_ZOOKEEPER_LOGIN: 'optional' });
  const nobody = await relayAs('nobody', address);
  expect(await send(nobody, setData('/key', 'changed'))).toBe(0);
  expect(await send(nobody, getData('/mesozoo'))).toBe(-102);
});

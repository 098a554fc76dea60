/** The door and who asks it, over real TLS on loopback. */
import { createPublicKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect } from 'node:tls';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { Authority } from '../../../runtime/net/tls/authority.ts';
import { fingerprintOf, publicTextOf } from '../../../runtime/net/tls/machine-key.ts';
import { createDoor, type DoorHandlers } from './door.ts';
import { askDoor, type DoorAddress } from './door-client.ts';

const [ours, theirs] = [new Authority('s_ours'), new Authority('s_theirs')];
const keyOf = ({ doorKey }: Authority) => fingerprintOf(doorKey).toString('base64url');
const PEM = { type: 'pkcs8', format: 'pem' } as const;
let server: ReturnType<typeof createDoor>;
let door: DoorAddress;
let callers: (string | undefined)[];
const broken: Error[] = [];

async function machineOf(authority: Authority) {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const cert = await authority.issue({ name: 'b-123456', publicKey });
  return { text: publicTextOf(publicKey), own: { cert, key: privateKey.export(PEM) as string } };
}

beforeAll(async () => {
  const publicKey = createPublicKey(ours.doorKey);
  const tls = {
    key: ours.doorKey.export(PEM) as string,
    cert: await ours.issue({ name: 'door', publicKey, serverAt: 'elsewhere' }),
    ca: await ours.certificate(),
  };
  const agent: DoorHandlers['agent'] = async (_, caller) => {
    callers.push(caller.publicKey);
    return { isRegistered: true, tasks: 0 };
  };
  server = createDoor(tls, { agent } as DoorHandlers, (error) => broken.push(error));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  door = { host: '127.0.0.1', port: (server.address() as AddressInfo).port, key: keyOf(ours) };
});
beforeEach(() => {
  callers = [];
});
afterAll(() => {
  server.close();
  expect(broken).toEqual([]);
});

test('nothing is sent to a door with another key', async () => {
  let isMade = false;
  const request = () => {
    isMade = true;
    return {};
  };
  await expect(askDoor({ ...door, key: keyOf(theirs) }, 'agent', request)).rejects.toMatchObject({
    code: 'WRONG_CLUSTER_KEY',
  });
  expect([isMade, callers]).toEqual([false, []]);
});

test("only a certificate of the cluster's own authority says who asks", async () => {
  const [machine, foreign] = await Promise.all([machineOf(ours), machineOf(theirs)]);
  for (const own of [machine.own, foreign.own, undefined])
    await askDoor({ ...door, own }, 'agent', () => ({}));
  expect(callers).toEqual([machine.text, undefined, undefined]);
});

test.each([
  ['GET /agent HTTP/1.1\r\nhost: x\r\n\r\n', 'BAD_REQUEST'],
  ['POST /constructor HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}', 'BAD_REQUEST'],
  ['POST /agent HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\n\r\n{', 'BAD_REQUEST'],
  ['POST /join HTTP/1.1\r\nhost: x\r\ncontent-length: 4\r\n\r\nnull', 'BAD_REQUEST'],
  ['POST /agent HTTP/1.1\r\nhost: x\r\ncontent-length: 9999999\r\n\r\n', 'PAYLOAD_TOO_LARGE'],
  ['POST /agent HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n', 'PAYLOAD_TOO_LARGE'],
])('%j is refused', async (text, code) => {
  const socket = connect({ ...door, key: undefined, rejectUnauthorized: false });
  socket.write(text);
  expect(Buffer.concat(await socket.toArray()).toString()).toContain(code);
  expect(callers).toEqual([]);
});

test("a certificate bears any clock, and an agent's is no server's", async () => {
  const authority = new X509Certificate(await ours.certificate());
  const agents = new X509Certificate((await machineOf(ours)).own.cert);
  expect(agents.verify(authority.publicKey)).toBe(true);
  expect([agents.ca, agents.keyUsage]).toEqual([false, ['1.3.6.1.5.5.7.3.2']]);
  for (const { validFromDate, validToDate } of [authority, agents])
    expect([validFromDate.getTime(), validToDate.getUTCFullYear()]).toEqual([0, 9999]);
});

test('every machine with the secret is the same authority', async () => {
  expect(await new Authority('s_ours').certificate()).toBe(await ours.certificate());
});

/** Tests the join server and its client over real TLS on loopback. */
import { createPublicKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { CertificateAuthority } from '#runtime/net/tls/authority.ts';
import { encodePublicKey, fingerprintKey } from '#runtime/net/tls/host-key.ts';
import { fuzzTarget } from '#tests/fuzz/fuzzer.ts';
import { DataDirectory } from '../../config/data-directory.ts';
import { type Enrollment, loadOrCreateKey, writeCertificates } from '../model/enrollment.ts';
import { getHostPorts } from '../model/ports.ts';
import { JoinApiClient } from './client.ts';
import { callJoinServer, type JoinServerAddress } from './request.ts';
import { createJoinServer, type JoinApiHandlers } from './server.ts';

const [ours, theirs] = [new CertificateAuthority('s_ours'), new CertificateAuthority('s_theirs')];
const serverKey = generateKeyPairSync('ed25519').privateKey;
const PEM = { type: 'pkcs8', format: 'pem' } as const;
let server: ReturnType<typeof createJoinServer>;
let address: JoinServerAddress;
let callers: (string | undefined)[];
const unexpectedErrors: Error[] = [];

async function createHostKey(authority: CertificateAuthority, lifetimeMs?: number) {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const cert = await authority.issue({ name: 'b-123456', publicKey, lifetimeMs });
  return {
    text: encodePublicKey(publicKey),
    clientCertificate: { cert, key: privateKey.export(PEM) as string },
  };
}

beforeAll(async () => {
  const publicKey = createPublicKey(serverKey);
  const tls = {
    key: serverKey.export(PEM) as string,
    cert: await ours.issue({ name: 'join-server', publicKey, serverAddress: 'elsewhere' }),
  };
  const agent: JoinApiHandlers['agent'] = async (_, caller) => {
    callers.push(caller.publicKey);
    return { isRegistered: true, tasks: 0 };
  };
  server = createJoinServer(
    tls,
    { agent } as JoinApiHandlers,
    (error) => unexpectedErrors.push(error),
    () => false,
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  address = {
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
    key: fingerprintKey(serverKey).toString('base64url'),
  };
});
beforeEach(() => {
  callers = [];
});
afterAll(() => {
  server.close();
  expect(unexpectedErrors).toEqual([]);
});

test('nothing is sent to a server with another key', async () => {
  const otherKey = fingerprintKey(generateKeyPairSync('ed25519').publicKey).toString('base64url');
  let wasBuilt = false;
  const request = () => {
    wasBuilt = true;
    return {};
  };
  await expect(
    callJoinServer({ ...address, key: otherKey }, 'agent', request),
  ).rejects.toMatchObject({
    code: 'WRONG_CLUSTER_KEY',
  });
  expect([wasBuilt, callers]).toEqual([false, []]);
});

test('the key identifies the caller, even in an expired certificate of a retired CA', async () => {
  const [host, foreign] = await Promise.all([createHostKey(ours), createHostKey(theirs, -60_000)]);
  for (const clientCertificate of [host.clientCertificate, foreign.clientCertificate, undefined])
    await callJoinServer({ ...address, clientCertificate: clientCertificate }, 'agent', () => ({}));
  expect(callers).toEqual([host.text, foreign.text, undefined]);
});

async function createClient(listServers: () => object[]) {
  const data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-join-')));
  onTestFinished(() => rmSync(data.path, { recursive: true }));
  const publicKey = createPublicKey(loadOrCreateKey(data));
  writeCertificates(data, await ours.issue({ name: 'b', publicKey }), await ours.certificate());
  return new JoinApiClient(data, () => ({ id: 'b', servers: listServers() }) as Enrollment);
}

function describeServer(id: string, host = address.host) {
  const portOffset = address.port - getHostPorts({ portOffset: 0 }).join;
  return { id, address: host, portOffset, publicKey: encodePublicKey(serverKey) };
}

test('concurrent calls all reach the one server that answers', async () => {
  const client = await createClient(() => [
    describeServer('off', '127.0.0.2'),
    describeServer('a'),
  ]);
  await Promise.all([client.call('agent', {}), client.call('agent', {})]);
  expect(callers).toHaveLength(2);
});

test('the reply of a host that has left since the request is discarded', async () => {
  let servers = [describeServer('a')];
  const client = await createClient(() => servers);
  expect(await client.call('agent', {})).toMatchObject({ isRegistered: true });
  server.once('request', () => {
    servers = [];
  });
  await expect(client.call('agent', {})).rejects.toThrow('a has left');
});

test.each([
  ['GET /agent HTTP/1.1\r\nhost: x\r\n\r\n', 'BAD_REQUEST'],
  ['POST /constructor HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}', 'BAD_REQUEST'],
  ['POST /agent HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\n\r\n{', 'BAD_REQUEST'],
  ['POST /join HTTP/1.1\r\nhost: x\r\ncontent-length: 4\r\n\r\nnull', 'BAD_REQUEST'],
  ['POST /agent HTTP/1.1\r\nhost: x\r\ncontent-length: 9999999\r\n\r\n', 'PAYLOAD_TOO_LARGE'],
  ['POST /agent HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n', 'PAYLOAD_TOO_LARGE'],
])('%j is rejected', async (text, code) => {
  const socket = connect({ ...address, key: undefined, rejectUnauthorized: false });
  socket.write(text);
  expect(Buffer.concat(await socket.toArray()).toString()).toContain(code);
  expect(callers).toEqual([]);
});

test('a mutated request causes no unexpected error', async () => {
  const parse = (bytes: Buffer) => {
    const socket = connect({ ...address, key: undefined, rejectUnauthorized: false });
    socket
      .on('error', () => undefined)
      .end(bytes)
      .resume();
    return new Promise((resolve) => socket.once('close', resolve));
  };
  const samples = ['POST /agent HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}'];
  await fuzzTarget({ samples, parse, runs: 20 });
  expect(unexpectedErrors).toEqual([]);
});

test("certificates are valid from 1970 until 90 days from now, and an agent's is not a server certificate", async () => {
  const authority = new X509Certificate(await ours.certificate());
  const agents = new X509Certificate((await createHostKey(ours)).clientCertificate.cert);
  expect(agents.verify(authority.publicKey)).toBe(true);
  expect([agents.ca, agents.keyUsage]).toEqual([false, ['1.3.6.1.5.5.7.3.2']]);
  expect(agents.validFromDate.getTime()).toBe(0);
  expect((agents.validToDate.getTime() - Date.now()) / 86_400_000).toBeCloseTo(90, 1);
});

test('every host with the system secret derives the same CA', async () => {
  expect(await new CertificateAuthority('s_ours').certificate()).toBe(await ours.certificate());
});

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { queryPeerSocket } from './socket-diag.ts';
import { findPeerUid, getTcpEnds, hasPeerEnd } from './tcp-ends.ts';

test("only the connecting process owns the peer's socket", async () => {
  // Listens on IPv4 and IPv6, if the host has both.
  const server = createServer().listen(0);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client = spawn('bash', ['-c', `exec cat </dev/tcp/127.0.0.1/${port}`], { stdio: 'ignore' });
  const [socket] = await once(server, 'connection');
  onTestFinished(() => void [socket.destroy(), server.close()]);
  const ends = getTcpEnds(socket);
  expect(getTcpEnds(socket)).toBe(ends);
  // The shell moves its descriptor once.
  await expect
    .poll(() => hasPeerEnd([process.pid, client.pid!], ends), { timeout: 50_000 })
    .toBe(true);
  expect(hasPeerEnd([process.pid], ends)).toBe(false);
  expect(hasPeerEnd([client.pid!], { ...ends, peerAddress: '192.0.2.1' })).toBe(false);
  expect(hasPeerEnd([], ends)).toBe(false);
}, 60_000);

const UID = process.getuid!();
const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
  all?.some(({ address }) => address === '::1'),
);

/** The server's end never reads, so Node does not notice what becomes of the peer. */
async function connectPair(listenHost = '127.0.0.1', host = listenHost) {
  const server = createServer({ pauseOnConnect: true }).listen(0, listenHost);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client = connect(port, host);
  const [[socket]] = await Promise.all([once(server, 'connection'), once(client, 'connect')]);
  onTestFinished(() => void [client.destroy(), socket.destroy(), server.close()]);
  return { server, client, ends: getTcpEnds(socket as Socket) };
}

test.each([
  ['127.0.0.1', '127.0.0.1'],
  ['127.0.0.2', '127.0.0.2'],
  ...(hasIpv6
    ? [
        ['::1', '::1'],
        ['::', '127.0.0.1'],
        ['127.0.0.1', '::ffff:127.0.0.1'],
      ]
    : []),
])('a server on %s finds the account of a client that connects to %s', async (listenHost, host) => {
  const { ends } = await connectPair(listenHost, host);
  expect(queryPeerSocket(ends)?.uid).toBe(UID);
  expect(findPeerUid(ends)).toBe(UID);
});

test('a peer that has shut down its side has an account, and one that has closed has none', async () => {
  const { client, ends } = await connectPair();
  await once(client.end(), 'finish');
  expect(findPeerUid(ends)).toBe(UID);
  await once(client.destroy(), 'close');
  expect(findPeerUid(ends)).toBeUndefined();
});

test("a connection does not get the account of the next one from its peer's port", async () => {
  const { server, client, ends } = await connectPair();
  await once(client.resetAndDestroy(), 'close');
  const next = connect({ host: ends.ownAddress, port: ends.ownPort, localPort: ends.peerPort });
  const [socket] = await once(server, 'connection');
  onTestFinished(() => void [next.destroy(), socket.destroy()]);
  expect(getTcpEnds(socket)).toEqual(ends);
  expect(findPeerUid(getTcpEnds(socket))).toBe(UID);
  expect(findPeerUid(ends)).toBeUndefined();
});

test('without koffi, the account is found in /proc', async () => {
  const program = `
    import { connect, createServer } from 'node:net';
    import { queryPeerSocket } from '${new URL('socket-diag.ts', import.meta.url)}';
    import { findPeerUid, getTcpEnds } from '${new URL('tcp-ends.ts', import.meta.url)}';
    const server = createServer((socket) => {
      const ends = getTcpEnds(socket);
      console.log(\`\${queryPeerSocket(ends)} \${findPeerUid(ends)}\`);
      process.exit();
    }).listen(0, '127.0.0.1', () => connect(server.address().port, '127.0.0.1'));`;
  const args = ['--no-addons', '--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(stdout).toBe(`undefined ${UID}\n`);
}, 60_000);

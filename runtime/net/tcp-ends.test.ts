import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { getTcpEnds, hasPeerEnd } from './tcp-ends.ts';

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

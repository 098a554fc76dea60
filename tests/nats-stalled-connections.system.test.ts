/**
 * Stalled connections on a real nats-server with infra/nats.conf: a busy client stays connected,
 * and a stalled coord is evicted.
 */
import { once } from 'node:events';
import { createConnection, type Socket } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { PeerTransport } from '#actors/coord/peers/peer-transport.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { type ConnectedTransport, connectTransport } from '#runtime/nats/nats.ts';
import { startNatsServer, type TestNatsServer, testSecrets } from './support/nats-server.ts';

const subjects = createSubjects('mz');
/** Longer than the keepalive timeout of our own connections. */
const BUSY_MS = 4000;

let server: TestNatsServer;
let coord: ConnectedTransport;
beforeAll(async () => {
  server = await startNatsServer();
  coord = await connectTransport({
    url: server.url,
    role: 'coord',
    name: 'coord-1',
    credentials: { kind: 'user', user: 'coord', password: testSecrets.coord },
    log: silentLog,
  });
});
afterAll(async () => {
  await coord.close();
  await server.stop();
});

/** Opens a connection that subscribes and never answers pings. */
async function connectWithoutPongs(user: 'coord' | 'client', subject: string): Promise<Socket> {
  const socket = createConnection(server.port, '127.0.0.1');
  const options = JSON.stringify({ user, pass: testSecrets[user], verbose: false });
  socket.write(`CONNECT ${options}\r\nSUB ${subject} 1\r\nPING\r\n`);
  for (let read = ''; !read.includes('PONG');) read += String((await once(socket, 'data'))[0]);
  return socket;
}

it('a client that answers no pings for seconds stays connected', async () => {
  const socket = await connectWithoutPongs('client', 'mz.task.events.*');
  await new Promise((resolve) => setTimeout(resolve, BUSY_MS));
  expect(socket.closed).toBe(false);
  socket.destroy();
});

it('a coord that stops reading is disconnected when the leader evicts it', async () => {
  const [from, to] = [1 as MemberId, 2 as MemberId];
  const subject = subjects.quorumMember(to);
  const socket = await connectWithoutPongs('coord', subject);
  socket.pause();
  const { transport } = coord;
  new PeerTransport({ transport, bulk: transport }, subjects).evictStalledMember(to, from);
  const reply = `${transport.inbox}.gone`;
  await new Promise<void>((resolve) => {
    const probeTimer = setInterval(
      () => transport.publish(subject, new Uint8Array(0), { reply }),
      50,
    );
    transport.subscribe(reply, ({ status }) => {
      clearInterval(probeTimer);
      expect(status).toBe(503);
      resolve();
    });
  });
  socket.destroy();
});

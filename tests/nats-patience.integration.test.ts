/** Whose silence a real server with infra/nats.conf bears, and how it is rid of a coord that stands still. */
import { once } from 'node:events';
import { createConnection, type Socket } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { PeerTransport } from '../actors/coord/peers/peer-transport.ts';
import { silentLog } from '../actors/testing/silent-log.ts';
import type { MemberId } from '../protocol/core/ids.ts';
import { subjectsOf } from '../protocol/nats/subjects.ts';
import { type ConnectedTransport, connectTransport } from '../runtime/nats/nats.ts';
import { startNatsServer, type TestNatsServer, testSecrets } from './support/nats-server.ts';

const subjects = subjectsOf('mz');
/** Longer than the pings of our own connections. */
const BUSY_MS = 4000;

let server: TestNatsServer;
let coord: ConnectedTransport;
beforeAll(async () => {
  server = await startNatsServer();
  coord = await connectTransport({
    url: server.url,
    role: 'coord',
    name: 'coord-1',
    user: 'coord',
    pass: testSecrets.coord,
    log: silentLog,
  });
});
afterAll(async () => {
  await coord.close();
  await server.stop();
});

/** A connection that answers no pings, with a subscription. */
async function connectSilently(user: 'coord' | 'client', subject: string): Promise<Socket> {
  const socket = createConnection(server.port, '127.0.0.1');
  const options = JSON.stringify({ user, pass: testSecrets[user], verbose: false });
  socket.write(`CONNECT ${options}\r\nSUB ${subject} 1\r\nPING\r\n`);
  for (let read = ''; !read.includes('PONG'); ) read += String((await once(socket, 'data'))[0]);
  return socket;
}

it('a client that answers no pings for seconds stays connected', async () => {
  const socket = await connectSilently('client', 'mz.task.events.*');
  await new Promise((resolve) => setTimeout(resolve, BUSY_MS));
  expect(socket.closed).toBe(false);
  socket.destroy();
});

it('a coord that reads nothing is disconnected once it is weighed down', async () => {
  const [from, to] = [1 as MemberId, 2 as MemberId];
  const subject = subjects.quorumMember(to);
  const socket = await connectSilently('coord', subject);
  socket.pause();
  const { transport } = coord;
  new PeerTransport({ transport, bulk: transport }, subjects).evictStalledMember(to, from);
  const reply = `${transport.inbox}.gone`;
  await new Promise<void>((resolve) => {
    const asking = setInterval(() => transport.publish(subject, new Uint8Array(0), { reply }), 50);
    transport.subscribe(reply, ({ status }) => {
      clearInterval(asking);
      expect(status).toBe(503);
      resolve();
    });
  });
  socket.destroy();
});

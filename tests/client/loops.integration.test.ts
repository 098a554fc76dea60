/** How the client's loops end, over an application's connection to a NATS server without masters. */
import * as nats from 'nats';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { type Client, connect, MesozooError } from '#cli/client.ts';
import { startNatsServer, type TestNatsServer, testSecrets } from '../support/nats-server.ts';

let server: TestNatsServer;
let connection: nats.NatsConnection;
let client: Client;

beforeAll(async () => {
  server = await startNatsServer();
});
beforeEach(async () => {
  connection = await nats.connect({ servers: server.url });
  client = await connect({ connection });
});
afterEach(async () => {
  await client.close();
  await connection.close();
});
afterAll(() => server.stop());

test('reading ends fails when the application closes its connection', async () => {
  const ends = client.events({ after: 'now' });
  await connection.close();
  await expect(Array.fromAsync(ends)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test('an abort ends the reading, also if its reason is a transient error', async () => {
  const abort = new AbortController();
  const ends = client.events({ after: 'now', signal: abort.signal });
  abort.abort(new MesozooError('TIMEOUT'));
  await expect(Array.fromAsync(ends)).rejects.toBe(abort.signal.reason);
});

// Vitest fails the run on an unhandled rejection.
test('a loop may abort its signal and then break', async () => {
  const abort = new AbortController();
  const events = client.events(undefined, { signal: abort.signal });
  await connection.flush();
  const master = await nats.connect({
    servers: server.url,
    user: 'master',
    pass: testSecrets.master,
  });
  master.publish('mz.task.events.first', '{"taskId":"first"}');
  await master.drain();
  for await (const { taskId } of events) {
    expect(taskId).toBe('first');
    abort.abort();
    break;
  }
});

test('a denied request fails at once if it is reported as nats.js 3 does', async () => {
  const statuses = connection.status();
  connection.status = async function* () {
    for await (const { type, permissionContext: error } of statuses) yield { type, error } as never;
  };
  const denied = await connect({ connection, cluster: 'other' });
  await expect(denied.get(1)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
  await denied.close();
});

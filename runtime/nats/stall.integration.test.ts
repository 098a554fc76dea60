import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '#actors/testing/silent-log.ts';
import { startNatsServer } from '#tests/support/nats-server.ts';
import { connectTransport } from './nats.ts';

it('a process that is paused while it connects does not count the pause against the timeout', async () => {
  const server = await startNatsServer();
  onTestFinished(() => server.stop());
  const connecting = connectTransport({
    url: server.url,
    role: 'client',
    name: 'stalled',
    log: silentLog,
    firstConnectTimeoutMs: 3500,
  });
  setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3600));
  const connected = await connecting;
  expect(connected.transport.isConnected()).toBe(true);
  await connected.close();
});

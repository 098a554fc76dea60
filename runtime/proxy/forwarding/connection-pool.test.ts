import { once } from 'node:events';
import { request } from 'node:http';
import { createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { host, listen } from '../testing/fixture.ts';
import { ConnectionPool } from './connection-pool.ts';

/** Begins an upload, and resolves when its early response has ended. */
async function answerEarly(headers = '') {
  const server = createServer();
  const agent = new ConnectionPool(host, await listen(server));
  onTestFinished(() => agent.destroy());
  const upload = request({ agent, method: 'POST' });
  upload.write('first');
  const [instance] = (await once(server, 'connection')) as [Socket];
  await once(instance, 'data');
  instance.write(`HTTP/1.1 204 No Content\r\n${headers}\r\n`);
  const [response] = await once(upload, 'response');
  await once(response.resume(), 'end');
  return { upload, instance, socket: upload.socket! };
}

it('completes an upload before it closes a connection with a short Keep-Alive', async () => {
  const { upload, instance } = await answerEarly('Keep-Alive: timeout=1\r\n');
  upload.end('last');
  expect((await instance.toArray()).join('')).toContain('last');
});

it('closes a connection that has received bytes between a response and its release', async () => {
  const { upload, instance, socket } = await answerEarly();
  const { bytesRead } = socket;
  instance.write('HTTP/1.1 400 Bad Request\r\n');
  await expect.poll(() => socket.bytesRead).toBeGreaterThan(bytesRead);
  await once(upload.end(), 'close');
  expect(socket.destroyed).toBe(true);
});

it('closes a connection that is released twice', async () => {
  const { upload, socket } = await answerEarly();
  await once(upload.end(), 'close');
  expect(socket.destroyed).toBe(false);
  socket.emit('free');
  expect(socket.destroyed).toBe(true);
});

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { abort } from './abort.ts';

async function connectPair(): Promise<[Socket, Socket]> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const peer = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = await once(server, 'connection');
  server.close();
  return [socket, peer];
}

it('resets a stream whose end waits behind unsent bytes', async () => {
  const [socket, peer] = await connectPair();
  abort(socket.end(Buffer.alloc(64 << 20)));
  await expect(buffer(peer)).rejects.toThrow('ECONNRESET');
});

it('delivers a stream that the kernel has whole', async () => {
  const [socket, peer] = await connectPair();
  await once(socket.end('whole'), 'finish');
  abort(socket);
  expect(await text(peer)).toBe('whole');
});

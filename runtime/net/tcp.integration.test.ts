import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '#actors/testing/silent-log.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { openTcp } from './tcp.ts';

/** Resolves with undefined if the server closes the connection without a greeting. */
function enter(port: number): Promise<Socket | undefined> {
  const socket = connect({ host: '127.0.0.1', port }).on('error', () => undefined);
  return new Promise((resolve) => {
    socket.once('data', () => resolve(socket)).once('close', () => resolve(undefined));
  });
}

it('the clients of all listeners together leave descriptors to the process', async () => {
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (message: string) => void warnings.push(message) };
  // Half is for HTTP, and a quarter for files.
  const tcp = openTcp({ log, descriptorsMax: 8 });
  onTestFinished(() => tcp.close());
  const ports = [await reservePort(), await reservePort()] as const;
  for (const port of ports)
    tcp.listen(
      { host: '127.0.0.1', port },
      (connection) => {
        connection.write(Buffer.from('hello'));
        return { data: () => undefined, closed: () => undefined, drained: () => undefined };
      },
      (reason) => expect.unreachable(reason),
    );

  const first = await enter(ports[0]);
  expect(await enter(ports[1])).toBeDefined();
  expect([await enter(ports[0]), await enter(ports[1])]).toEqual([undefined, undefined]);
  expect(warnings).toHaveLength(1);

  await once(first!.end(), 'close');
  await expect.poll(() => enter(ports[1])).toBeDefined();
});

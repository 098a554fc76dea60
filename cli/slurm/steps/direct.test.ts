import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { connectDirectly, directServer } from './direct.ts';
import type { OwnJob } from './own-job.ts';
import { greets } from './wire.ts';

const jobWith = (secret: string) =>
  ({ secret, taskId: 'a', hostnames: ['127.0.0.1'] }) as never as OwnJob;

test('only who has the secret of the job is served', async () => {
  let served = 0;
  const server = directServer(jobWith('right'), (socket) => {
    served += 1;
    socket.end('hello');
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  expect(await greets(connectDirectly(jobWith('wrong'), 0, port), 'hello')).toBe(false);
  expect(served).toBe(0);
  expect(await greets(connectDirectly(jobWith('right'), 0, port), 'hello')).toBe(true);
});

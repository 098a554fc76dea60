import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import type { CurrentJob } from './current-job.ts';
import { connectDirectly, createDirectServer } from './direct.ts';
import { verifyToken } from './wire.ts';

const jobWith = (secret: string) => ({ secret, taskId: 'a' }) as never as CurrentJob;

test("only a client with the job's secret is served", async () => {
  let served = 0;
  const server = createDirectServer(jobWith('right'), (socket) => {
    served += 1;
    socket.end('hello');
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  expect(
    await verifyToken(connectDirectly(jobWith('wrong'), { host: '127.0.0.1', port }), 'hello'),
  ).toBe(false);
  expect(served).toBe(0);
  expect(
    await verifyToken(connectDirectly(jobWith('right'), { host: '127.0.0.1', port }), 'hello'),
  ).toBe(true);
});

/** Runs a load through the package `node-zookeeper-client`, which is independent of our code. */
import zookeeper, { type Client } from 'node-zookeeper-client';
import type { Server } from './connection.ts';
import type { Load } from './loads.ts';
import { type DriveOptions, type LoadResult, record } from './recorder.ts';
import { formatParentPath } from './requests.ts';

/** Sends one request, and calls `done` with its outcome. */
type Send = (done: (error: unknown) => void) => void;

export async function driveNodeClient(
  servers: readonly Server[],
  load: Load,
  options: DriveOptions,
): Promise<LoadResult> {
  const clients = await Promise.all(
    Array.from({ length: load.connections }, (_, index) =>
      connect(servers[index % servers.length]!),
    ),
  );
  const value = Buffer.alloc(load.valueBytes, 'x');
  const pickPath = () =>
    `${formatParentPath(load)}/${String(Math.floor(Math.random() * load.paths)).padStart(10, '0')}`;
  const watchAndSet: Send = (done) => {
    const [watcher, writer, path] = [clients[0]!, clients[1]!, pickPath()];
    const set = () => writer.setData(path, value, (error) => error && done(error));
    watcher.getData(path, () => done(undefined), set);
  };
  const senders: Send[] =
    load.operation === 'watch'
      ? [watchAndSet]
      : clients.map((client) => (done) => client.setData(pickPath(), value, done));
  let isRunning = true;
  try {
    return await record(options, (replied) => {
      const repeat = (send: Send) => {
        const sentMs = performance.now();
        send((error) => {
          const nowMs = performance.now();
          replied(nowMs, nowMs - sentMs, error ? 1 : 0);
          if (isRunning) repeat(send);
        });
      };
      for (const send of senders)
        for (let count = 0; count < load.outstanding; count++) repeat(send);
    });
  } finally {
    isRunning = false;
    for (const client of clients) client.close();
  }
}

async function connect({ host, port }: Server): Promise<Client> {
  const client = zookeeper.createClient(`${host}:${port}`);
  client.connect();
  await new Promise<void>((resolve) => client.once('connected', resolve));
  return client;
}

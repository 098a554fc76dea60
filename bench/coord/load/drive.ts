/** Runs one load against the servers of an ensemble. */
import { setTimeout as sleep } from 'node:timers/promises';
import { openConnection, type Server } from './connection.ts';
import { driveJavaClient } from './java-client.ts';
import type { Load } from './loads.ts';
import { type DriveOptions, type LoadResult, Recorder } from './recorder.ts';
import { createZnodes, generateRequests } from './requests.ts';

const WARM_UP_MS = 1000;

/** Rejects if a connection breaks, because the remaining load would be a different one. */
export async function drive(
  servers: readonly Server[],
  load: Load,
  options: DriveOptions,
): Promise<LoadResult> {
  await createZnodes(servers, load);
  if (load.client === 'java') return driveJavaClient(servers, load, options);
  const { seconds, readServerCpuMs } = options;
  const connections = await Promise.all(
    Array.from({ length: load.connections }, (_, index) =>
      openConnection(servers[index % servers.length]!),
    ),
  );
  try {
    const recorder = new Recorder(performance.now() + WARM_UP_MS, seconds);
    for (const [index, connection] of connections.entries()) {
      connection.isBatching = load.client === 'batched';
      connection.start(load.outstanding, generateRequests(load, index), (now, latency, error) =>
        recorder.record(now, latency, error),
      );
    }
    await sleep(WARM_UP_MS);
    const [serverBeforeMs, clientBefore] = [readServerCpuMs(), process.cpuUsage()];
    await sleep(seconds * 1000);
    const { user, system } = process.cpuUsage(clientBefore);
    const serverCpuMs = readServerCpuMs() - serverBeforeMs;
    await Promise.all(connections.map((connection) => connection.stop()));
    for (const { broken } of connections) if (broken !== undefined) throw broken;
    return { ...recorder.summarize(), serverCpuMs, clientCpuMs: (user + system) / 1000 };
  } finally {
    for (const connection of connections) connection.close();
  }
}

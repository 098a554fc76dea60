/** Runs one load against the servers of an ensemble. */

import { openConnection, type Server } from './connection.ts';
import { driveJavaClient } from './java-client.ts';
import type { Load } from './loads.ts';
import { driveNodeClient } from './node-client.ts';
import { sendAtRate } from './paced.ts';
import { type DriveOptions, type LoadResult, record } from './recorder.ts';
import { createZnodes, generateRequests } from './requests.ts';

/** Rejects if a connection breaks, because the remaining load would be a different one. */
export async function drive(
  servers: readonly Server[],
  load: Load,
  options: DriveOptions,
): Promise<LoadResult> {
  await createZnodes(servers, load);
  if (load.client === 'java') return driveJavaClient(servers, load, options);
  if (load.client === 'node') return driveNodeClient(servers, load, options);
  const connections = await Promise.all(
    Array.from({ length: load.connections }, (_, index) =>
      openConnection(servers[index % servers.length]!),
    ),
  );
  let pacer: NodeJS.Timeout | undefined;
  try {
    const result = await record(options, (replied) => {
      if (load.perSecond !== undefined) {
        pacer = sendAtRate(connections, load, load.perSecond, replied);
        return;
      }
      for (const [index, connection] of connections.entries()) {
        connection.isBatching = load.client === 'batched';
        connection.start(load.outstanding, generateRequests(load, index), replied);
      }
    });
    await Promise.all(connections.map((connection) => connection.stop()));
    for (const { broken } of connections) if (broken !== undefined) throw broken;
    return result;
  } finally {
    clearInterval(pacer);
    for (const connection of connections) connection.close();
  }
}

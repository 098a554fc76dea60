/** Runs a load through ZooKeeper's own Java client (JavaLoad.java), which is independent of our code. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { ensureNewestZooKeeper } from '#tests/zookeeper/support/maven.ts';
import { cpuTimeMs } from '../../load/cpu-time.ts';
import type { Server } from './connection.ts';
import type { Load } from './loads.ts';
import type { DriveOptions, LoadResult } from './recorder.ts';
import { formatParentPath } from './requests.ts';

/** Needs a JDK and Maven. Rejects if the program ends without a result. */
export async function driveJavaClient(
  servers: readonly Server[],
  load: Load,
  { seconds, readServerCpuMs }: DriveOptions,
): Promise<LoadResult> {
  const { operation, paths, valueBytes, connections, outstanding } = load;
  const addresses = servers.map(({ host, port }) => `${host}:${port}`).join(',');
  const numbers = [paths, valueBytes, connections, outstanding, seconds].map(String);
  const source = join(import.meta.dirname, 'JavaLoad.java');
  const classPath = await ensureNewestZooKeeper();
  const child = spawn(
    'java',
    ['-cp', classPath, source, addresses, formatParentPath(load), operation, ...numbers],
    { stdio: ['pipe', 'pipe', 'pipe'] },
  );
  await once(child, 'spawn');
  const closed = once(child, 'close');
  const stderr = child.stderr.toArray();
  let [serverBeforeMs, clientBeforeMs] = [0, 0];
  for await (const line of createInterface(child.stdout)) {
    const [serverMs, clientMs] = [readServerCpuMs(), cpuTimeMs([child.pid!])];
    if (line === 'measuring') [serverBeforeMs, clientBeforeMs] = [serverMs, clientMs];
    if (!line.startsWith('{')) continue;
    child.stdin.end();
    await closed;
    return {
      ...JSON.parse(line),
      serverCpuMs: serverMs - serverBeforeMs,
      clientCpuMs: clientMs - clientBeforeMs,
    };
  }
  throw new Error(`the Java load generator failed: ${(await stderr).join('').slice(-1000)}`);
}

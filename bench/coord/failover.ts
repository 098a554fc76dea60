/** Measures the longest write outage after the leader is killed with SIGKILL. */
import { pause } from '#tests/cluster/harness.ts';
import type { Contender } from './contenders/contender.ts';
import { type LoadConnection, openConnection, type Server } from './load/connection.ts';
import { createTemplate, setTemplate } from './load/frames.ts';

const PACE_MS = 5;
const RECONNECT_MS = 10;
const REPLY_WAIT_MS = 500;
const SETTLE_MS = 2000;
const LONGEST_MS = 30_000;
const NODE_EXISTS = -110;

/**
 * Returns seconds. Rejects if no write succeeds within 30 s. Does not restart the killed server.
 */
export async function longestWithoutWrite(contender: Contender, leader: number): Promise<number> {
  const pid = contender.serverPids()[leader];
  if (pid === undefined)
    throw new Error('cannot kill the leader: it was not started by this benchmark');
  const path = `/failover-${process.pid}`;
  await create(contender.servers, path);
  const watch = { last: performance.now(), longest: 0, going: true };
  const writers = contender.servers.map((server) => write(server, path, watch));
  await pause(SETTLE_MS);
  watch.longest = 0;
  process.kill(pid, 'SIGKILL');
  const killedAt = performance.now();
  // Replies sent before the kill may still arrive, so the outage ends only once writes succeed
  // steadily.
  await pause(SETTLE_MS);
  while (
    performance.now() - watch.last > SETTLE_MS / 4 &&
    performance.now() - killedAt < LONGEST_MS
  )
    await pause(RECONNECT_MS);
  const { last, longest } = watch;
  watch.going = false;
  await Promise.all(writers);
  if (performance.now() - last > LONGEST_MS - SETTLE_MS)
    throw new Error('no write succeeded after the kill');
  return longest / 1000;
}

interface Watch {
  last: number;
  longest: number;
  going: boolean;
}

/** Writes to one server at a fixed interval, and reconnects when the connection is lost. */
async function write(server: Server, path: string, watch: Watch): Promise<void> {
  const request = setTemplate(path, Buffer.alloc(128, 'x'));
  let connection: LoadConnection | undefined;
  while (watch.going) {
    try {
      connection ??= await openConnection(server, REPLY_WAIT_MS);
      if ((await connection.request(request, REPLY_WAIT_MS)) === 0) {
        const now = performance.now();
        watch.longest = Math.max(watch.longest, now - watch.last);
        watch.last = now;
      }
      await pause(PACE_MS);
    } catch {
      // The server is down or has no leader. This outage is being measured, so keep retrying.
      connection?.close();
      connection = undefined;
      await pause(RECONNECT_MS);
    }
  }
  connection?.close();
}

async function create(servers: readonly Server[], path: string): Promise<void> {
  const [server] = servers;
  if (server === undefined) throw new Error('no servers');
  const connection = await openConnection(server);
  const error = await connection.request(createTemplate(path, Buffer.alloc(0)));
  connection.close();
  if (error !== 0 && error !== NODE_EXISTS)
    throw new Error(`cannot create ${path}: error ${error}`);
}

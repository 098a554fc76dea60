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
 * Returns seconds: the longest time without a write, and the time from the kill to the reply to the
 * first write after it. A client reconnects after `replyWaitMs` without a reply. Rejects if no write
 * succeeds within 30 s. Does not restart the killed server.
 */
export async function measureOutage(
  contender: Contender,
  leader: number,
  replyWaitMs = REPLY_WAIT_MS,
): Promise<{ longestSeconds: number; resumedSeconds: number }> {
  const pid = contender.serverPids()[leader];
  if (pid === undefined)
    throw new Error('cannot kill the leader: it was not started by this benchmark');
  const path = `/failover-${process.pid}`;
  await create(contender.servers, path);
  const watch: Watch = {
    lastReplyMs: performance.now(),
    longestMs: 0,
    isRunning: true,
    replyWaitMs,
  };
  const writers = contender.servers.map((server) => write(server, path, watch));
  await pause(Math.max(SETTLE_MS, replyWaitMs));
  watch.longestMs = 0;
  process.kill(pid, 'SIGKILL');
  const killedMs = performance.now();
  watch.killedMs = killedMs;
  await pause(SETTLE_MS);
  while (watch.resumedMs === undefined && performance.now() - killedMs < LONGEST_MS)
    await pause(RECONNECT_MS);
  const { resumedMs, longestMs } = watch;
  watch.isRunning = false;
  await Promise.all(writers);
  if (resumedMs === undefined) throw new Error('no write succeeded after the kill');
  return { longestSeconds: longestMs / 1000, resumedSeconds: (resumedMs - killedMs) / 1000 };
}

interface Watch {
  readonly replyWaitMs: number;
  lastReplyMs: number;
  longestMs: number;
  isRunning: boolean;
  killedMs?: number;
  resumedMs?: number;
}

/** Writes to one server at a fixed interval, and reconnects when the connection is lost. */
async function write(server: Server, path: string, watch: Watch): Promise<void> {
  const request = setTemplate(path, Buffer.alloc(128, 'x'));
  let connection: LoadConnection | undefined;
  while (watch.isRunning) {
    try {
      connection ??= await openConnection(server, watch.replyWaitMs);
      const isAfterKill = watch.killedMs !== undefined;
      if ((await connection.request(request, watch.replyWaitMs)) === 0) {
        const nowMs = performance.now();
        watch.longestMs = Math.max(watch.longestMs, nowMs - watch.lastReplyMs);
        watch.lastReplyMs = nowMs;
        if (isAfterKill) watch.resumedMs ??= nowMs;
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

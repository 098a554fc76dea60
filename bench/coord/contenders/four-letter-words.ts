/** Queries a server's state with ZooKeeper's four-letter words. */
import { connect } from 'node:net';
import { pause } from '#tests/cluster/harness.ts';
import type { Server } from '../load/connection.ts';

const COMMAND_TIMEOUT_MS = 2000;
const ELECTION_TIMEOUT_MS = 60_000;

/**
 * Returns the mode (`leader`, `follower`, …), or undefined if the server is unreachable or not
 * serving.
 */
export async function queryMode(server: Server): Promise<string | undefined> {
  return /^Mode: (\w+)$/m.exec(await sendCommand(server, 'srvr'))?.[1];
}

/** Returns an empty string if the server does not respond. */
export function sendCommand(server: Server, word: string): Promise<string> {
  return new Promise((resolve) => {
    let response = '';
    const socket = connect(server, () => socket.write(word));
    socket.setTimeout(COMMAND_TIMEOUT_MS, () => socket.destroy());
    socket.on('data', (chunk) => {
      response += chunk.toString();
    });
    // An error is followed by 'close', and is treated like an empty response.
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(response));
  });
}

/**
 * Waits until all servers are serving and one is the leader, and returns its index. Rejects after a
 * minute.
 */
export async function waitForLeader(servers: readonly Server[]): Promise<number> {
  const startedAt = performance.now();
  for (;;) {
    const modes = await Promise.all(servers.map(queryMode));
    const leader = modes.indexOf('leader');
    if (leader >= 0 && modes.every((mode) => mode !== undefined)) return leader;
    if (performance.now() - startedAt > ELECTION_TIMEOUT_MS)
      throw new Error(
        `timed out waiting for a leader; modes: ${modes.map((mode) => mode ?? 'none').join(', ')}`,
      );
    await pause(100);
  }
}

/** Starts three coords and NATS as `npm start` does, or wraps servers that are already running. */
import { startCluster } from '#tests/cluster/harness.ts';
import type { Server } from '../load/connection.ts';
import type { Contender } from './contender.ts';
import { waitForLeader } from './four-letter-words.ts';

const coords = ['coord-1', 'coord-2', 'coord-3'];

/**
 * Also starts a master, because the cluster's health check requires one. The master is not
 * measured.
 */
export async function startOurs(env: Record<string, string> = {}): Promise<Contender> {
  const cluster = await startCluster({ coords: coords.length, masters: 1, agents: 0, env });
  const pids = (parts: readonly string[]) =>
    parts.map((part) => {
      const pid = cluster.pidOf(part);
      if (pid === undefined) throw new Error(`${part} is not running`);
      return pid;
    });
  return {
    name: 'ours',
    servers: cluster.zookeeperAddresses,
    serverPids: () => pids(coords),
    helperPids: () => pids(['nats']),
    leader: async () => coords.indexOf(await cluster.leadingCoord()),
    signal: (server, signal) => cluster.signal(coords[server] ?? '', signal),
    // The supervisor restarts killed coords.
    restart: () => undefined,
    stop: () => cluster.stop(),
  };
}

function rejectExternal(): never {
  throw new Error('cannot stop or start servers given with --servers');
}

export function useExternalServers(servers: readonly Server[]): Contender {
  return {
    name: 'given',
    servers,
    serverPids: () => [],
    helperPids: () => [],
    leader: () => waitForLeader(servers),
    signal: rejectExternal,
    restart: rejectExternal,
    stop: async () => undefined,
  };
}

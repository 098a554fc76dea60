/**
 * The target of a replay: a new cluster with one master and two agents of the same size as the
 * recorded ones.
 */
import type { Request, TestResponse } from '../http-response.ts';
import { VirtualCluster } from '../virtual-cluster.ts';

export interface ReplayTarget {
  /** Ordered by agent number. */
  readonly agentIds: readonly string[];
  /** Sends to the master, or to the agent with this number (starting at 1). */
  send(request: Request, agent?: number): TestResponse;
  /** Waits for `ms`, or until the condition holds. */
  wait(ms: number, isDone?: () => boolean): Promise<void>;
  close(): Promise<void>;
}

/** Interval at which `wait` checks its condition. */
export const POLL_INTERVAL_MS = 10;

export async function startVirtualTarget(): Promise<ReplayTarget> {
  // One of the attributes that real agents detect.
  const cluster = new VirtualCluster({ agent: { attributes: { cgroups: 'v2' } } });
  return {
    agentIds: cluster.agents.map(({ process }) => process.actor!.agentId),
    send: (request, agent = 0) => cluster.send(request, cluster.agents[agent - 1]),
    async wait(ms, isDone) {
      for (let leftMs = ms; leftMs > 0 && !isDone?.(); leftMs -= POLL_INTERVAL_MS)
        cluster.run(POLL_INTERVAL_MS);
    },
    close: async () => undefined,
  };
}

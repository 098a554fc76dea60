/** Which of the agents that fit a request prefers. */
import type { ResourcePool } from '../ledger/ledger.ts';
import type { PendingRequest } from './request.ts';

export interface Preference {
  /** A higher score is better. Without it, agents are used round robin. */
  readonly score?: (pool: ResourcePool) => number;
  /** Maximum number of fitting agents that are scored. Default: all. */
  readonly comparedMax?: number;
  /** In a round robin, such an agent is used only if no other fits. */
  readonly isLastResort?: (pool: ResourcePool) => boolean;
}

const COMPARED_MAX = 64;

const preferences = {
  spread: { score: getFreeFraction, comparedMax: COMPARED_MAX },
  pack: { score: (pool) => -getFreeFraction(pool), comparedMax: COMPARED_MAX },
  // Best fit keeps whole hosts free for large jobs.
  withGpus: { score: ({ free }) => -free.gpus },
  // A GPU is useless while other tasks have its host's cpus or memory.
  withoutGpus: { isLastResort: ({ agent }) => agent !== undefined && agent.total.gpus > 0 },
} satisfies Record<string, Preference>;

export function getPreference({
  placement,
  resources,
}: Pick<PendingRequest, 'placement' | 'resources'>): Preference {
  return preferences[placement ?? (resources.gpus > 0 ? 'withGpus' : 'withoutGpus')];
}

/** Returns the free fraction of the pool's cpus or memory, whichever is smaller. */
export function getFreeFraction({ agent, free }: ResourcePool): number {
  const divide = (left: number, total: number) => (total === 0 ? 1 : left / total);
  if (agent === undefined) return 0;
  return Math.min(divide(free.cpus, agent.total.cpus), divide(free.mem, agent.total.mem));
}

/**
 * Detects overcommitment: the allocations on an agent must fit its resources, and no port may be
 * allocated twice.
 */
import {
  addResources,
  contains,
  NOTHING,
  type PortRange,
  type Resources,
} from '#protocol/resources/resources.ts';

export interface AttemptAllocation {
  readonly attemptId: string;
  readonly resources: Resources;
  /** The attempts of a series share one allocation. */
  readonly series?: string | undefined;
}

/** Describes the overcommitment, or returns undefined if all allocations fit. */
export function findOvercommit(
  total: Resources,
  attempts: readonly AttemptAllocation[],
): string | undefined {
  const bySeries = new Map(
    attempts.map((attempt) => [attempt.series ?? attempt.attemptId, attempt]),
  );
  const allocations = [...bySeries.values()];
  const ports = allocations.flatMap(({ resources }) => resources.ports.flatMap(expandPortRange));
  const sum = allocations.map(({ resources }) => resources).reduce(addResources, NOTHING);
  if (contains(total, sum) && new Set(ports).size === ports.length) return undefined;
  const each = allocations.map(
    ({ attemptId, resources }) =>
      `${attemptId} ${resources.cpus} cpus ${resources.mem} MiB ports ${JSON.stringify(resources.ports)}`,
  );
  return `the znodes allocate ${JSON.stringify(sum)} of ${JSON.stringify(total)}: ${each.join(', ')}`;
}

function expandPortRange([first, last]: PortRange): number[] {
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}

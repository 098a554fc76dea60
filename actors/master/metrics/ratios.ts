/**
 * Computes RAR, RU, TSD and TSR from sums. `Ratios` in protocol/cluster/cluster-api.ts defines
 * them.
 */

import type { Ratios, ResourceShares } from '#protocol/cluster/cluster-api.ts';
import type { Quantities } from '#protocol/resources/quantities.ts';
import type { Outcomes } from '../../client/system/bundled-framework.ts';
import { type Kind, usageKey } from './usage.ts';

/** The capacity of each resource. For a time window it is multiplied by the window's seconds. */
export interface Capacity {
  readonly total: Quantities;
  /** Covers only this leadership, because offers and usage before it are unknown. */
  readonly seen: Quantities;
}

/** `sums` has the keys of usage.ts and of `Outcomes`. */
export function computeRatios(sums: Quantities, { total, seen }: Capacity): Ratios {
  const share = (kind: Kind, resource: string, capacity: Quantities) =>
    ratio(sums[usageKey(kind, resource)], capacity[resource]);
  const shares = (kind: Kind, capacity: Quantities): ResourceShares => ({
    cpus: share(kind, 'cpus', capacity),
    mem: share(kind, 'mem', capacity),
    disk: share(kind, 'disk', capacity),
    ...Object.fromEntries(
      Object.keys(capacity)
        .filter((resource) => capacity[resource]! > 0)
        .map((resource) => [resource, share(kind, resource, capacity)]),
    ),
  });
  const measured = (kind: Kind) => ({
    cpus: share(kind, 'cpus', seen),
    mem: share(kind, 'mem', seen),
  });
  const outcomes = sums as Partial<Outcomes>;
  return {
    resourceAllocationRatio: shares('allocated', total),
    resourceLentRatio: measured('lent'),
    resourceOfferedRatio: shares('offered', seen),
    resourceReservedRatio: shares('reserved', seen),
    resourceUtilization: measured('used'),
    revocableUtilization: measured('revocableUsed'),
    taskSchedulingDelay: {
      ratio: ratio(outcomes.runSeconds, outcomes.sinceSubmissionSeconds),
      secondsMean: ratio(outcomes.delaySeconds, outcomes.started),
    },
    taskSuccessRate: ratio(outcomes.finished, outcomes.ended),
    tasksNeverStarted: outcomes.neverStarted ?? 0,
  };
}

/** Rounds to six decimals. Returns null if the divisor is 0. */
function ratio(part = 0, capacity = 0): number | null {
  return capacity === 0 ? null : Math.round((part / capacity) * 1e6) / 1e6;
}

/** RAR, RU, TSD and TSR out of sums. What they mean: `Ratios` in protocol/cluster/cluster-api.ts. */

import type { Ratios, ResourceShares } from '../../../protocol/cluster/cluster-api.ts';
import type { Quantities } from '../../../protocol/resources/quantities.ts';
import type { Outcomes } from '../../shared/scheduler/bundled.ts';
import { type Kind, nameOf } from './use.ts';

/** What there is of each resource; over some time, multiplied by its seconds. */
export interface Whole {
  readonly total: Quantities;
  /** Only of the time that this leader has seen: nobody knows what was offered and used before. */
  readonly seen: Quantities;
}

/** `sums` has the names of `use.ts` and those of `Outcomes`. */
export function ratiosOf(sums: Quantities, { total, seen }: Whole): Ratios {
  const share = (kind: Kind, resource: string, whole: Quantities) =>
    ratio(sums[nameOf(kind, resource)], whole[resource]);
  const shares = (kind: Kind, whole: Quantities): ResourceShares => ({
    cpus: share(kind, 'cpus', whole),
    mem: share(kind, 'mem', whole),
    disk: share(kind, 'disk', whole),
    ...Object.fromEntries(
      Object.keys(whole)
        .filter((resource) => whole[resource]! > 0)
        .map((resource) => [resource, share(kind, resource, whole)]),
    ),
  });
  const outcomes = sums as Partial<Outcomes>;
  return {
    resourceAllocationRatio: shares('held', total),
    resourceOfferedRatio: shares('offered', seen),
    resourceReservedRatio: shares('reserved', seen),
    resourceUtilization: { cpus: share('used', 'cpus', seen), mem: share('used', 'mem', seen) },
    taskSchedulingDelay: {
      ratio: ratio(outcomes.runSeconds, outcomes.sinceSubmissionSeconds),
      secondsMean: ratio(outcomes.delaySeconds, outcomes.started),
    },
    taskSuccessRate: ratio(outcomes.finished, outcomes.ended),
  };
}

/** Null where there is nothing to divide by; six decimals. */
function ratio(part = 0, whole = 0): number | null {
  return whole === 0 ? null : Math.round((part / whole) * 1e6) / 1e6;
}

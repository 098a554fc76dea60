/**
 * The capacity policy, like YARN's CapacityScheduler: at each level of the role tree, the role that
 * uses the smallest fraction of its guarantee goes first. Roles below their guarantee precede the
 * others, and within both sets a higher role priority wins. Within a role, requests are ordered by
 * priority, then by submission.
 */
import {
  dominantShare,
  maxRatio,
  type Quantities,
} from '../../../../protocol/resources/quantities.ts';
import type { AllocationTotal, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import { byPriority, type Policy, type PolicyDeps, roundShare } from './contract.ts';

export function capacity({ roles }: PolicyDeps): Policy {
  /** 1 means that the whole guarantee is in use. */
  const getUsage = (role: Role, allocated: AllocationTotal) =>
    allocated.getShare(roles.version, () =>
      roundShare(computeFraction(allocated.quantities, getComparedGuarantee(roles, role))),
    );
  return {
    name: 'capacity',
    isStrict: false,
    dependsOnShares: false,
    rankRole: (role, allocated) => {
      const use = getUsage(role, allocated);
      // On a tie, the larger guarantee goes first.
      return [
        use < 1 ? 0 : 1,
        -role.settings.priority,
        use,
        -roles.getGuaranteeShare(role),
        role.name,
      ];
    },
    isBelowGuarantee: (role) => getUsage(role, role.allocated) < 1,
    rankQueue: (_, { priority, order }) => [-priority, order],
    isEarlier: byPriority,
    onServed: () => undefined,
  };
}

function getComparedGuarantee(roles: Roles, role: Role): Quantities {
  const isTiny = roles.getGuaranteeShare(role) < dominantShare(roles.smallest, roles.clusterTotal);
  return isTiny ? roles.smallest : roles.getGuarantee(role);
}

/**
 * Returns the largest fraction of `whole` over all resources; infinity if `some` has a resource
 * that `whole` lacks.
 */
export function computeFraction(some: Quantities, whole: Quantities): number {
  return maxRatio(some, whole, computeResourceFraction);
}

function computeResourceFraction(allocated: number, promised: number): number {
  if (allocated <= 0) return 0;
  return promised > 0 ? allocated / promised : Number.POSITIVE_INFINITY;
}

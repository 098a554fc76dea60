/**
 * The capacity policy, like YARN's CapacityScheduler: at each level of the role tree, the role that
 * uses the smallest fraction of its guarantee goes first. Roles below their guarantee precede the
 * others, and within both sets a higher role priority wins. Within a role, requests are ordered by
 * priority, then by fair share between users, then by submission.
 */
import {
  dominantShare,
  maxRatio,
  type Quantities,
  type Tally,
} from '#protocol/resources/quantities.ts';
import type { AllocationTotal, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import { byPriority, type Policy, type PolicyDeps, roundShare } from './contract.ts';

export function capacity({ roles }: PolicyDeps): Policy {
  /** 1 means that the whole guarantee is in use. */
  const getUsage = (role: Role, allocated: AllocationTotal) =>
    allocated.getShare(roles.version, () =>
      roundShare(
        computeFraction(
          getComparedPart(roles, role, allocated.quantities),
          getComparedGuarantee(roles, role),
        ),
      ),
    );
  return {
    name: 'capacity',
    isStrict: false,
    dependsOnShares: false,
    rankRole: (role, allocated) => {
      const use = getUsage(role, allocated);
      const isReclaiming = roles.reclaiming.size > 0 && roles.reclaiming.has(allocated);
      // On a tie, the larger guarantee goes first.
      return [
        isReclaiming ? -1 : use < 1 ? 0 : 1,
        -role.settings.priority,
        use,
        -roles.getGuaranteeShare(role),
        role.name,
      ];
    },
    isBelowGuarantee: (role) => getUsage(role, role.allocated) < 1,
    rankQueue: (_, { turn, priority, load = 0, order }) => [
      -priority,
      turn?.order ?? order,
      load,
      order,
    ],
    isEarlier: byPriority,
    onServed: () => undefined,
  };
}

/**
 * Returns the part of `held` that the role's guarantee applies to. A guarantee with amounts, its own
 * or an ancestor's, says nothing about the resources that it does not name.
 */
export function getGuaranteedPart(roles: Roles, role: Role, held: Quantities): Quantities {
  if (!role.path.some(({ settings: { guarantee } }) => guarantee && 'amounts' in guarantee))
    return held;
  const guarantee = roles.getGuarantee(role);
  const part: Tally = {};
  for (const name in held) if (guarantee[name]! > 0) part[name] = held[name]!;
  return part;
}

/**
 * Returns the part of `held` that decides whether the role is below its guarantee. A guarantee of
 * only gpus or disk must not put the role first for any number of tasks that need neither.
 */
export function getComparedPart(roles: Roles, role: Role, held: Quantities): Quantities {
  const { cpus = 0, mem = 0 } = roles.getGuarantee(role);
  return cpus > 0 || mem > 0 ? getGuaranteedPart(roles, role, held) : held;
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

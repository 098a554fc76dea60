/** How each policy interprets role guarantees, for preemption. */
import {
  dominantShare,
  findExceeded,
  isNothing,
  type Quantities,
} from '#protocol/resources/quantities.ts';
import type { Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import { computeFraction, getComparedPart, getGuaranteedPart } from './capacity.ts';
import { type PolicyName, roundShare } from './contract.ts';
import { isBelowGuarantee } from './drf.ts';

export interface Guarantees {
  /** Whether the role would be below its guarantee with this allocation. */
  isBelow(role: Role, allocated: Quantities): boolean;
  /** Whether the role has a guarantee at all. */
  hasGuarantee(role: Role): boolean;
  /** The role with the higher usage is preempted first. */
  getUsage(role: Role, allocated: Quantities): number;
  readonly onlyOffers: boolean;
}

/** Whether the guarantee applies to `part`, and includes all of `held`, to which `part` belongs. */
export function isWithinGuarantee(
  roles: Roles,
  role: Role,
  held: Quantities,
  part: Quantities,
): boolean {
  const guarantee = roles.getGuarantee(role);
  const counted = getGuaranteedPart(roles, role, held);
  return (
    !isNothing(getGuaranteedPart(roles, role, part)) &&
    roundShare(computeFraction(counted, guarantee)) <= 1 &&
    (counted === held || findExceeded({}, counted, guarantee) === undefined)
  );
}

export const guaranteesByPolicy: Readonly<
  Record<PolicyName, ((roles: Roles) => Guarantees) | undefined>
> = {
  fcfs: undefined,
  lrf: undefined,
  capacity: (roles) => {
    const getUsage = (role: Role, allocated: Quantities) =>
      roundShare(
        computeFraction(getComparedPart(roles, role, allocated), roles.getGuarantee(role)),
      );
    return {
      isBelow: (role, allocated) => getUsage(role, allocated) < 1,
      hasGuarantee: () => true,
      getUsage,
      onlyOffers: false,
    };
  },
  drf: (roles) => ({
    isBelow: (role, allocated) => isBelowGuarantee(roles, role, allocated),
    hasGuarantee: ({ settings }) => settings.guarantee !== undefined,
    getUsage: (_, allocated) => dominantShare(allocated, roles.clusterTotal),
    onlyOffers: true,
  }),
};

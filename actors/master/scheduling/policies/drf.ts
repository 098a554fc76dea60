/**
 * Dominant Resource Fairness (Ghodsi et al., NSDI 2011): the lowest weighted dominant share goes
 * first. As in Mesos' allocator, it is applied at each level of the role tree and then among the
 * frameworks of a role. Ties go to the one with fewer allocations so far, and then by name.
 */
import { dominantShare, type Quantities } from '#protocol/resources/quantities.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import type { AllocationTotal, Quota, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import { byPriority, type Policy, type PolicyDeps, roundShare } from './contract.ts';

export function drf({ roles }: PolicyDeps): Policy {
  const getShare = (allocated: AllocationTotal, weight = 1) =>
    allocated.getShare(roles.version, () =>
      roundShare(dominantShare(allocated.quantities, roles.clusterTotal) / weight),
    );
  return {
    name: 'drf',
    isStrict: false,
    dependsOnShares: false,
    keepsHeadroom: true,
    ranksFrameworks: true,
    rankRole: (role, allocated) => {
      const isOwn = allocated === role.own;
      const share = getShare(allocated, isOwn ? 1 : role.settings.weight);
      // A role below its guarantee goes before all others.
      const isFirst = !isOwn && isBelowGuarantee(roles, role, allocated.quantities);
      // Mesos' name of the default role sorts before all letters and digits.
      const name = role.name === DEFAULT_ROLE ? '*' : role.name;
      return [isFirst ? 0 : 1, share, allocated.allocationCount, name];
    },
    isBelowGuarantee: (role) => isBelowGuarantee(roles, role, role.allocated.quantities),
    rankQueue: ({ frameworkId, allocated }) => [
      getShare(allocated),
      allocated.allocationCount,
      frameworkId,
    ],
    isEarlier: byPriority,
    onServed: () => undefined,
  };
}

/** Whether the role would be below its explicit guarantee with this allocation. */
export function isBelowGuarantee(roles: Roles, role: Role, allocated: Quantities): boolean {
  const configured = role.settings.guarantee;
  if (configured === undefined) return false;
  const guarantee = roles.getGuarantee(role);
  for (const name in getGuaranteedResources(configured, guarantee))
    if ((allocated[name] ?? 0) < guarantee[name]!) return true;
  return false;
}

/** A guarantee with amounts applies only to the resources that it names. */
function getGuaranteedResources(configured: Quota, guarantee: Quantities): Quantities {
  return 'amounts' in configured ? configured.amounts : guarantee;
}

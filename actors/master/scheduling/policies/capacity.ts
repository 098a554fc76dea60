/**
 * Capacity: the role that has the smallest part of its guarantee, level by level, as YARN's CapacityScheduler. Those that
 * have less than their guarantee go before the others, and in both groups a greater priority comes first. In a role the
 * greater priority of the request counts, then its submission.
 */
import {
  dominantShare,
  greatestPart,
  type Quantities,
} from '../../../../protocol/resources/quantities.ts';
import type { Held, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import { byPriority, type Policy, type PolicyDeps, rounded } from './contract.ts';

export function capacity({ roles }: PolicyDeps): Policy {
  /** 1: all of the guarantee. */
  const useOf = (role: Role, held: Held) =>
    held.measured(roles.version, () => rounded(partOf(held.quantities, comparedOf(roles, role))));
  return {
    name: 'capacity',
    isStrict: false,
    looksAtShares: false,
    rankRole: (role, held) => {
      const use = useOf(role, held);
      // Where the parts are equal the greater guarantee goes first.
      return [use < 1 ? 0 : 1, -role.settings.priority, use, -roles.sizeOf(role), role.name];
    },
    rankLine: (_, { priority, order }) => [-priority, order],
    isEarlier: byPriority,
    served: () => undefined,
  };
}

function comparedOf(roles: Roles, role: Role): Quantities {
  const isTiny = roles.sizeOf(role) < dominantShare(roles.smallest, roles.whole);
  return isTiny ? roles.smallest : roles.guaranteeOf(role);
}

/** Of that resource of which the greatest part is there; more than all where something is held that was not promised. */
export function partOf(some: Quantities, whole: Quantities): number {
  return greatestPart(some, whole, partOfOne);
}

function partOfOne(held: number, promised: number): number {
  if (held <= 0) return 0;
  return promised > 0 ? held / promised : Number.POSITIVE_INFINITY;
}

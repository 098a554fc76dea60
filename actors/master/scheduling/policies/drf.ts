/**
 * Dominant resource fairness: whoever has the smallest part, by weight, of the resource of which he has most (Ghodsi et
 * al., NSDI 2011). Level by level in the tree of roles, then among the frameworks of a role, as Mesos' allocator does;
 * who has fewer offers so far goes first where parts are equal, and then the name decides.
 */
import { dominantShare, type Quantities } from '../../../../protocol/resources/quantities.ts';
import type { Bound, Held, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import { byPriority, type Policy, type PolicyDeps, rounded } from './contract.ts';

export function drf({ roles }: PolicyDeps): Policy {
  const shareOf = (held: Held, weight = 1) =>
    held.measured(roles.version, () =>
      rounded(dominantShare(held.quantities, roles.whole) / weight),
    );
  return {
    name: 'drf',
    isStrict: false,
    looksAtShares: false,
    keepsHeadroom: true,
    rankRole: (role, held) => {
      const isOwn = held === role.own;
      const share = shareOf(held, isOwn ? 1 : role.settings.weight);
      // Who has not what he was promised goes before all others.
      const isFirst = !isOwn && isPromisedMore(roles, role, held.quantities);
      return [isFirst ? 0 : 1, share, held.times, role.name];
    },
    rankLine: ({ frameworkId, held }) => [shareOf(held), held.times, frameworkId],
    isEarlier: byPriority,
    served: () => undefined,
  };
}

/** Whether a role with so much has less than the guarantee that somebody has set for it. */
export function isPromisedMore(roles: Roles, role: Role, held: Quantities): boolean {
  const promise = role.settings.guarantee;
  if (promise === undefined) return false;
  const guarantee = roles.guaranteeOf(role);
  for (const name in namesIn(promise, guarantee))
    if ((held[name] ?? 0) < guarantee[name]!) return true;
  return false;
}

/** A promise of memory says nothing of processors. */
function namesIn(promise: Bound, guarantee: Quantities): Quantities {
  return 'amounts' in promise ? promise.amounts : guarantee;
}

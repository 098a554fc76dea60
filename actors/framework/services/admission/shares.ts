/** Limits the services and instances that one user may have (docs/design/access.md#shares). */

import {
  countEntries,
  type Holder,
  OwnerCounts,
  SharedLimit,
  type TableUsage,
  toHolder,
} from '#actors/shared/auth/shared-limit.ts';
import { limits } from '#protocol/core/limits.ts';
import { type InstanceCount, PER_AGENT } from '#protocol/services/service-spec.ts';
import type { Deps } from '../store/deps.ts';
import type { ServiceStore } from '../store/service-store.ts';

const serviceLimit = new SharedLimit({
  what: 'services',
  limit: limits.services,
  code: 'QUOTA_EXCEEDED',
  remedy: 'remove one first',
});
const instanceLimit = new SharedLimit({
  what: 'instances of services',
  limit: limits.serviceInstances,
  code: 'QUOTA_EXCEEDED',
  remedy: 'scale a service down first',
});

/** Throws QUOTA_EXCEEDED unless `owner` may have these services. Without `count`, it stays. */
export function checkShares(
  { store, getCaller }: Deps,
  owner: string,
  proposed: readonly { readonly name: string; readonly count?: InstanceCount | undefined }[],
): void {
  const holder = toHolder(getCaller(owner));
  const added = proposed.filter(({ name }) => !store.services.has(name));
  serviceLimit.require(countServices(store), holder, added.length);
  // Only the limit of live tasks binds an operator's instances.
  if (holder.allowance === 'all') return;
  let growth = 0;
  for (const { name, count } of proposed) {
    const before = store.services.get(name)?.count;
    growth += toAmount(count ?? before ?? 1) - toAmount(before ?? 0);
  }
  instanceLimit.require(countInstances(store), holder, growth);
}

export function listShareProblems(store: ServiceStore, getHolder: (owner: string) => Holder) {
  return [
    ...serviceLimit.listProblems('services', countServices(store), getHolder),
    ...instanceLimit.listProblems('instances', countInstances(store), getHolder),
    ...store.config.listProblems(getHolder),
  ];
}

function countServices({ services }: ServiceStore): TableUsage {
  return countEntries(services, ({ owner }) => owner);
}

function countInstances({ services }: ServiceStore): TableUsage {
  const counts = new OwnerCounts();
  for (const { owner, count } of services.values()) counts.add(owner, toAmount(count));
  return counts;
}

/** The number of agents is not the owner's choice. */
function toAmount(count: InstanceCount): number {
  return count === PER_AGENT ? 1 : count;
}

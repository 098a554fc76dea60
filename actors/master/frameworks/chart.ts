/**
 * Implements the actions of the framework chart, mainly adding the framework to the allocator and
 * removing it.
 */

import { frameworkMachine } from '#machines/scheduling/framework.ts';
import type { FrameworkId } from '#protocol/core/ids.ts';
import { REQUESTED_OFFERS } from '#protocol/frameworks/framework-api.ts';
import type { Framework } from '../model/framework.ts';
import { isAtOfferLimit, type OfferManager } from '../offers/offer-manager.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';

interface AllocationDeps {
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly offers: OfferManager;
}

interface FrameworkActions {
  readonly find: (id: FrameworkId) => Framework;
  readonly record: (framework: Framework) => void;
  readonly forget: (framework: Framework) => void;
}

/** A framework's lifecycle id is this prefix followed by the framework id. */
export const CHART_PREFIX = 'framework.';

/**
 * Creates one chart for all frameworks: `provide` copies the whole chart, which would be most of a
 * framework's memory.
 */
export function createFrameworkChart(
  deps: AllocationDeps,
  { find, record, forget }: FrameworkActions,
) {
  const { allocator } = deps;
  const action =
    (run: (framework: Framework) => void) =>
    ({ self }: { readonly self: { readonly id: string } }) =>
      run(find(self.id.slice(CHART_PREFIX.length) as FrameworkId));
  return frameworkMachine.provide({
    actions: {
      activateFramework: action((framework) => {
        allocator.activateFramework(framework.id);
        syncOfferQueues(deps, framework);
      }),
      deactivateFramework: action((framework) => removeFromAllocator(deps, framework)),
      suppressOffers: action(({ id }) => allocator.deactivateFramework(id)),
      reviveOffers: action(({ id }) => allocator.activateFramework(id)),
      recordFramework: action(record),
      forgetFramework: action(forget),
    },
  });
}

/** When a subscription ends, its outstanding offers and pending requests are discarded. */
function removeFromAllocator({ allocator, offers }: AllocationDeps, framework: Framework): void {
  allocator.deactivateFramework(framework.id);
  offers.closeAll(framework);
  for (const role of framework.offerRoles) allocator.removeOfferConsumer(framework.id, role);
  framework.offerRoles.clear();
  for (const request of framework.requests.keys()) allocator.dequeue(request);
  framework.requests.clear();
}

/** Gives the framework an offer queue in each role that it has not suppressed, and in no other. */
export function syncOfferQueues({ allocator, ledger }: AllocationDeps, framework: Framework): void {
  const wanted = framework.hasCapability(REQUESTED_OFFERS)
    ? []
    : framework.roles.filter((role) => !framework.suppressed.has(role));
  for (const role of framework.offerRoles)
    if (!wanted.includes(role)) {
      allocator.removeOfferConsumer(framework.id, role);
      framework.offerRoles.delete(role);
    }
  for (const role of wanted) {
    if (framework.offerRoles.has(role)) continue;
    framework.offerRoles.add(role);
    allocator.addOfferConsumer(framework.id, role, {
      excludes: (agentId, resources) =>
        framework.filters.covers(role, agentId, resources) ||
        framework.offerConstraints!.excludes(role, ledger.get(agentId)?.agent, resources),
      isFull: () => isAtOfferLimit(framework),
    });
  }
}

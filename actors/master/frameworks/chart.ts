/** What the chart of a framework does: above all, how it comes to stand in the allocator's lines, and leaves them. */

import { frameworkMachine } from '../../../machines/scheduling/framework.ts';
import type { FrameworkId } from '../../../protocol/core/ids.ts';
import { REQUESTED_OFFERS } from '../../../protocol/frameworks/framework-api.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Framework } from './framework.ts';
import { isFull, type Offers } from './offers/offers.ts';

interface TakingDeps {
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly offers: Offers;
}

interface Book {
  readonly find: (id: FrameworkId) => Framework;
  readonly record: (framework: Framework) => void;
  readonly forget: (framework: Framework) => void;
}

/** With a framework's id behind it, the id of its lifecycle. */
export const CHART_PREFIX = 'framework.';

/** One for all frameworks: `provide` copies the whole chart, which is more than all else that a framework needs. */
export function frameworkChart(deps: TakingDeps, { find, record, forget }: Book) {
  const { allocator } = deps;
  const action =
    (run: (framework: Framework) => void) =>
    ({ self }: { readonly self: { readonly id: string } }) =>
      run(find(self.id.slice(CHART_PREFIX.length) as FrameworkId));
  return frameworkMachine.provide({
    actions: {
      activateFramework: action((framework) => {
        allocator.activateFramework(framework.id);
        takeAnything(deps, framework);
      }),
      deactivateFramework: action((framework) => takeNothing(deps, framework)),
      suppressOffers: action(({ id }) => allocator.deactivateFramework(id)),
      reviveOffers: action(({ id }) => allocator.activateFramework(id)),
      recordFramework: action(record),
      forgetFramework: action(forget),
    },
  });
}

/** Its subscription is over: what it has not answered or not got yet is void. */
function takeNothing({ allocator, offers }: TakingDeps, framework: Framework): void {
  allocator.deactivateFramework(framework.id);
  offers.closeAll(framework);
  for (const role of framework.taking) allocator.removeTaker(framework.id, role);
  framework.taking.clear();
  for (const request of framework.requests.keys()) allocator.requestLeaves(request);
  framework.requests.clear();
}

/** In each of its roles that it has not suppressed. */
export function takeAnything({ allocator, ledger }: TakingDeps, framework: Framework): void {
  const wanted = framework.hasCapability(REQUESTED_OFFERS)
    ? []
    : framework.roles.filter((role) => !framework.suppressed.has(role));
  for (const role of framework.taking)
    if (!wanted.includes(role)) {
      allocator.removeTaker(framework.id, role);
      framework.taking.delete(role);
    }
  for (const role of wanted) {
    if (framework.taking.has(role)) continue;
    framework.taking.add(role);
    allocator.addTaker(framework.id, role, {
      refuses: (agentId, resources) =>
        framework.filters.covers(role, agentId, resources) ||
        framework.wishes!.exclude(role, ledger.get(agentId)?.agent, resources),
      isFull: () => isFull(framework),
    });
  }
}

/**
 * Optimistic offers, as in Omega: the offer stays valid, but its resources are released and may be
 * offered to other frameworks too. The first to launch wins, because a launch is always split off
 * what the ledger holds for its offer. offer-timeouts.ts decides when an offer becomes optimistic.
 */
import { contains, intersectResources, NOTHING } from '#protocol/resources/resources.ts';
import type { Framework } from '../model/framework.ts';
import { findUnreserved, type Offer } from '../model/offer.ts';
import { capToMaxima } from '../scheduling/allocator/offer-queue.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { OfferManager } from './offer-manager.ts';

export class OptimisticOffers {
  private readonly deps: { readonly ledger: Ledger; readonly offers: OfferManager };

  constructor(deps: OptimisticOffers['deps']) {
    this.deps = deps;
  }

  /**
   * Makes an offer optimistic, and returns whether that released anything. Reserved resources and
   * offers for requests stay exclusive.
   */
  makeOptimistic(offer: Offer): boolean {
    const allocation = findUnreserved(offer.allocations);
    if (allocation === undefined || offer.requests.length > 0) return false;
    offer.wasOptimistic = true;
    offer.framework.optimisticOffers.add(offer);
    offer.allocations.delete(allocation);
    this.deps.ledger.release(allocation);
    this.deps.offers.releaseWithheld(offer);
    return true;
  }

  /** Reallocates to the framework's optimistic offers whatever is still free of their resources. */
  reclaimAll({ optimisticOffers }: Framework): void {
    for (const offer of optimisticOffers) this.reclaim(offer);
  }

  /**
   * Calls `use` while these offers, all on one agent, hold all their resources that no task has
   * taken. The agent's other offers release theirs meanwhile, and afterwards get what is left.
   */
  withFullResources(used: readonly Offer[], use: () => void): void {
    const short = used.filter(lacksResources);
    if (short.length === 0) {
      use();
      return;
    }
    const { agentId } = short[0]!;
    const others = this.deps.offers
      .listByAgent(agentId)
      .filter((offer) => !used.includes(offer) && this.makeOptimistic(offer));
    for (const offer of short) this.makeOptimistic(offer);
    for (const offer of short) this.reclaim(offer);
    try {
      use();
    } finally {
      for (const offer of others) this.reclaim(offer);
    }
  }

  private reclaim(offer: Offer): void {
    const { ledger } = this.deps;
    const { framework, agentId, role, allocations, unreserved } = offer;
    // The pool exists, because an agent's offers are rescinded before it is closed.
    const pool = ledger.get(agentId)!;
    const account = ledger.acquireAccount(framework.id, role);
    const available = capToMaxima(
      ledger.roles,
      account.role,
      intersectResources(unreserved, pool.free),
    );
    allocations.add(ledger.allocateTo(account, pool, { user: '' }, available, 0));
    ledger.releaseAccount(account);
    framework.optimisticOffers.delete(offer);
  }
}

function lacksResources({ wasOptimistic, allocations, unreserved }: Offer): boolean {
  return wasOptimistic && !contains(findUnreserved(allocations)?.resources ?? NOTHING, unreserved);
}

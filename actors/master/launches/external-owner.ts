/**
 * The owner of the launches of all frameworks in other processes. They get offers, acknowledge each
 * status, and have a znode for each launch.
 */
import type { LaunchOwner } from '../model/launch-owner.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { OfferTimeouts } from '../offers/offer-timeouts.ts';
import type { LaunchZnodes } from '../state/launch-znodes.ts';
import type { StatusSender } from './status-sender.ts';

export interface ExternalOwnerDeps {
  readonly offers: OfferManager;
  readonly offerTimeouts: OfferTimeouts;
  readonly statuses: StatusSender;
  readonly launchZnodes: LaunchZnodes;
}

export function createExternalOwner(deps: ExternalOwnerDeps): LaunchOwner {
  const { offers, offerTimeouts, statuses, launchZnodes } = deps;
  return {
    onPlaced: (placements) => offerTimeouts.releaseContendedOffers(offers.sendOffers(placements)),
    onStatus: (launch, details) => statuses.add(launch, details),
    persist: (launch, change) => launchZnodes.persist(launch, change),
  };
}

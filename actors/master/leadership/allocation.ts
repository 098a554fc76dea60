/** The steps of the scheduling loop that allocate resources and check their accounting. */

import { createTimeLimit } from '../../core/time-slicer.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { ALLOCATION_MS_PER_TURN, PLACEMENTS_PER_TURN } from '../scheduling/allocator/rounds.ts';
import { placeOnDrainingAgents } from '../scheduling/draining/drain-backfill.ts';
import type { Placement } from '../scheduling/placement/request.ts';

/**
 * Returns whether another turn could place more. Offer-based frameworks are served only if
 * `isTickDue`, so that resources freed at about the same time make one offer.
 */
export function allocate(kernel: Kernel, isTickDue: boolean): boolean {
  const { clock } = kernel;
  const { instances } = kernel.allocator;
  const isSettled = kernel.leader.isSettled();
  if (!isSettled) instances.restore();
  // The agent that a missing instance should have may be about to register.
  const awaitsAgents = !isSettled && instances.hasRequests;
  if (awaitsAgents && instances.competesWithBatchWork()) return false;
  const beganMs = clock.monotonicMs();
  const allocation = kernel.allocator.allocate({
    placedMax: PLACEMENTS_PER_TURN,
    includeOfferQueues: isTickDue,
    isOutOfTime: createTimeLimit(clock, ALLOCATION_MS_PER_TURN),
  });
  kernel.eventBus.allocationTimes.add(clock.monotonicMs() - beganMs);
  let { more } = allocation;
  const getOwner = ({ frameworkId }: Placement) =>
    kernel.frameworkStore.get(frameworkId)!.launchOwner;
  const isPromotion = ({ request }: Placement) => request?.promotes !== undefined;
  for (const placement of allocation.placements.filter(isPromotion))
    kernel.revocableLaunches.promote(placement);
  const others = allocation.placements.filter((placement) => !isPromotion(placement));
  if (isTickDue && !more)
    others.push(...placeOnDrainingAgents(kernel, createTimeLimit(clock, ALLOCATION_MS_PER_TURN)));
  if (isTickDue) others.push(...kernel.revocableOffers.extend(others, more || !isSettled));
  for (const [owner, placements] of Map.groupBy(others, getOwner))
    more = owner.onPlaced(placements) || more;
  if (isTickDue && !more && !awaitsAgents) kernel.preemptor.preempt(kernel.catalog.listener);
  // Until all agents are back, a request may only seem to fit nowhere.
  return more || (isSettled && kernel.revocableLaunches.lend(isTickDue));
}

export const UNBALANCED_AGENT =
  'resource accounting mismatch on agent; agent removed from scheduling';

/** An accounting bug on one agent must not stop the cluster: only that agent is taken out of scheduling. */
export function closeUnbalancedAgents({ ledger, offers, log }: Kernel): void {
  for (const agentId of ledger.takeUnbalanced()) {
    log.error(UNBALANCED_AGENT, { agentId });
    offers.rescindOfAgent(agentId);
    ledger.close(agentId);
  }
}

/**
 * Offer timeouts.
 *
 * An offer made over NATS is rescinded early while a request is pending. Mesos frameworks rely on
 * the full timeout, so their offers stay valid, and even longer while there is no other demand. But
 * until a framework has answered an offer, any offer of it that blocks others becomes an optimistic
 * offer (optimistic-offers.ts, docs/decisions/0042).
 */

import type { Clock } from '../../ports/actor.ts';
import type { OfferSettings } from '../config/options.ts';
import type { Framework } from '../model/framework.ts';
import type { Offer } from '../model/offer.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { FrameworkStore } from '../state/framework-store.ts';
import type { OfferBackoff } from './offer-backoff.ts';
import type { OfferManager } from './offer-manager.ts';
import type { OptimisticOffers } from './optimistic-offers.ts';

/** Allowance for network transit, so that the framework has the full timeout to decide. */
const TRAVEL_MS = 5_000;
/**
 * An offer-based framework waits this many times as long as a request, since it may need no
 * resources.
 */
const CONSUMER_WAIT_FACTOR = 2;

export class OfferTimeouts {
  private readonly deps: {
    readonly clock: Clock;
    readonly allocator: Allocator;
    readonly offers: OfferManager;
    readonly optimisticOffers: OptimisticOffers;
    readonly frameworkStore: FrameworkStore;
    readonly offerBackoff: OfferBackoff;
    readonly settings: Pick<OfferSettings, 'timeoutMs' | 'contendedTimeoutMs'>;
  };
  /**
   * Monotonic time since which some offer-based framework has been waiting for resources offered to
   * others.
   */
  private consumersWaitSinceMs: number | undefined;
  /**
   * Under contention, offers to these frameworks are optimistic from the start, until they answer
   * one.
   */
  private readonly unproven = new WeakSet<Framework>();

  constructor(deps: OfferTimeouts['deps']) {
    this.deps = deps;
  }

  tick(): void {
    const { clock, allocator, offers, optimisticOffers, offerBackoff, settings } = this.deps;
    if (offers.size === 0) {
      this.consumersWaitSinceMs = undefined;
      return;
    }
    const nowMs = clock.monotonicMs();
    const isContended = allocator.queries.isContended();
    const consumers = this.consumers();
    const isConsumerWaiting = consumers.some((consumer) => this.isWaitingForOffers(consumer));
    this.consumersWaitSinceMs = isConsumerWaiting
      ? (this.consumersWaitSinceMs ?? nowMs)
      : undefined;
    const waitedMs = nowMs - (this.consumersWaitSinceMs ?? nowMs);
    const unresponsive = new Set<Framework>();
    let hasReleasedOffer = false;
    for (const offer of [...offers.all()]) {
      const { framework } = offer;
      const ageMs = nowMs - offer.madeAtMs;
      const isWanted = isContended || (isConsumerWaiting && offerBackoff.isUnresponsive(framework));
      const isBlocking = isWanted && ageMs >= settings.contendedTimeoutMs;
      const blocksOfferConsumer =
        Math.min(ageMs, waitedMs) >= CONSUMER_WAIT_FACTOR * settings.contendedTimeoutMs;
      const isExpired = framework.stream?.usesMesosTiming
        ? ageMs >= settings.timeoutMs + TRAVEL_MS &&
          (isContended || offer.wasOptimistic || consumers.some((other) => other !== framework))
        : isBlocking || ageMs >= settings.timeoutMs;
      if (
        (isBlocking || blocksOfferConsumer) &&
        !framework.answersOffers &&
        optimisticOffers.makeOptimistic(offer)
      )
        hasReleasedOffer = true;
      if (isExpired) {
        offers.rescind(offer);
        unresponsive.add(framework);
      }
    }
    if (hasReleasedOffer) this.markNewcomersUnproven(consumers);
    for (const framework of unresponsive) {
      framework.answersOffers = false;
      this.unproven.add(framework);
      offerBackoff.begin(framework);
    }
  }

  /**
   * Turns new offers to unproven frameworks into optimistic offers, if others wait for resources.
   * Call after each allocation. Returns true if resources were released, so that allocation should
   * run again.
   */
  releaseContendedOffers(newOffers: readonly Offer[]): boolean {
    const { allocator, optimisticOffers } = this.deps;
    const unprovenOffers = newOffers.filter(({ framework }) => this.unproven.has(framework));
    const isContended =
      unprovenOffers.length > 0 &&
      (allocator.queries.isContended() ||
        this.consumers().some((consumer) => this.isWaitingForOffers(consumer)));
    return (
      isContended &&
      unprovenOffers.filter((offer) => optimisticOffers.makeOptimistic(offer)).length > 0
    );
  }

  /** Call before the framework's ACCEPT or DECLINE is applied. */
  onOfferAnswered(framework: Framework): void {
    const { optimisticOffers, offerBackoff } = this.deps;
    framework.answersOffers = true;
    this.unproven.delete(framework);
    offerBackoff.onOfferAnswered(framework);
    optimisticOffers.reclaimAll(framework);
  }

  /**
   * After one unresponsive framework, others should not have to wait for each further newcomer in
   * turn. A single newcomer still gets exclusive offers: its first task could otherwise be lost,
   * and one forgotten `curl` should not cost a task.
   */
  private markNewcomersUnproven(consumers: readonly Framework[]): void {
    const newcomers = consumers.filter(
      (consumer) => !consumer.answersOffers && this.isWaitingForOffers(consumer),
    );
    if (newcomers.length > 1) for (const newcomer of newcomers) this.unproven.add(newcomer);
  }

  private consumers(): readonly Framework[] {
    return [...this.deps.frameworkStore.all()].filter(({ offerRoles }) => offerRoles.size > 0);
  }

  /** A framework that has not answered its first offers does not count as waiting. */
  private isWaitingForOffers(consumer: Framework): boolean {
    return (
      consumer.answersOffers ||
      (consumer.offers.size === 0 && !this.deps.offerBackoff.isUnresponsive(consumer))
    );
  }
}

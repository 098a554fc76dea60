/**
 * Offer timeouts.
 *
 * An offer made over NATS is rescinded early while a request is pending. Mesos frameworks rely on
 * the full timeout, so their offers stay valid, and even longer while there is no other demand. But
 * until a framework has answered an offer, any offer of it that blocks others becomes *optimistic*:
 * it stays valid, while its resources are released for others to take first (optimistic-offers.ts,
 * docs/design/masters.md#optimistic-offers).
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

/** Who wants the resources that are offered. */
interface Demand {
  readonly hasPendingRequest: boolean;
  /** The offer-based frameworks. */
  readonly consumers: readonly Framework[];
  /** How long some consumer has been waiting for offers; undefined if none is. */
  readonly consumerWaitMs: number | undefined;
}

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
   * one. A framework is added when it lets an offer expire, and by `markNewcomersUnproven`.
   */
  private readonly unproven = new WeakSet<Framework>();

  constructor(deps: OfferTimeouts['deps']) {
    this.deps = deps;
  }

  tick(): void {
    const { clock, offers, optimisticOffers, offerBackoff } = this.deps;
    if (offers.size === 0) {
      this.consumersWaitSinceMs = undefined;
      return;
    }
    const nowMs = clock.monotonicMs();
    const demand = this.measureDemand(nowMs);
    const unresponsive = new Set<Framework>();
    let hasReleasedOffer = false;
    for (const offer of [...offers.all()]) {
      const ageMs = nowMs - offer.madeAtMs;
      const isExpired = this.isExpired(offer, ageMs, demand);
      if (
        this.shouldBecomeOptimistic(offer, ageMs, demand) &&
        optimisticOffers.makeOptimistic(offer)
      )
        hasReleasedOffer = true;
      if (isExpired) {
        offers.rescind(offer);
        unresponsive.add(offer.framework);
      }
    }
    if (hasReleasedOffer) this.markNewcomersUnproven(demand.consumers);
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

  private measureDemand(nowMs: number): Demand {
    const consumers = this.consumers();
    if (consumers.some((consumer) => this.isWaitingForOffers(consumer)))
      this.consumersWaitSinceMs ??= nowMs;
    else this.consumersWaitSinceMs = undefined;
    const sinceMs = this.consumersWaitSinceMs;
    return {
      hasPendingRequest: this.deps.allocator.queries.isContended(),
      consumers,
      consumerWaitMs: sinceMs === undefined ? undefined : nowMs - sinceMs,
    };
  }

  /** A consumer's wait counts here only against a framework that has let an offer expire. */
  private isBlocking({ framework }: Offer, ageMs: number, demand: Demand): boolean {
    const { offerBackoff, settings } = this.deps;
    if (ageMs < settings.contendedTimeoutMs) return false;
    if (demand.hasPendingRequest) return true;
    return demand.consumerWaitMs !== undefined && offerBackoff.isUnresponsive(framework);
  }

  private shouldBecomeOptimistic(offer: Offer, ageMs: number, demand: Demand): boolean {
    if (offer.framework.answersOffers) return false;
    const waitMaxMs = CONSUMER_WAIT_FACTOR * this.deps.settings.contendedTimeoutMs;
    return (
      this.isBlocking(offer, ageMs, demand) ||
      Math.min(ageMs, demand.consumerWaitMs ?? 0) >= waitMaxMs
    );
  }

  private isExpired(offer: Offer, ageMs: number, demand: Demand): boolean {
    const { framework, wasOptimistic } = offer;
    const { timeoutMs } = this.deps.settings;
    if (!framework.stream?.usesMesosTiming)
      return ageMs >= timeoutMs || this.isBlocking(offer, ageMs, demand);
    if (ageMs < timeoutMs + TRAVEL_MS) return false;
    return (
      demand.hasPendingRequest ||
      wasOptimistic ||
      demand.consumers.some((other) => other !== framework)
    );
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

/**
 * How long an offer waits for its answer, and how long others wait for it.
 *
 * Over NATS it is taken back early while a request waits. Frameworks of Mesos count on the whole time, so theirs stays
 * valid, and longer while nobody else wants anything. But until a framework has shown that it answers at all, an offer of
 * it that holds others up is lent to them (lending.ts, docs/decisions/0042).
 */
import type { Clock } from '../../../ports/actor.ts';
import type { OfferSettings } from '../../options.ts';
import type { Allocator } from '../../scheduling/allocator/allocator.ts';
import type { Framework } from '../framework.ts';
import type { Frameworks } from '../frameworks.ts';
import type { Lending } from './lending.ts';
import type { Offer, Offers } from './offers.ts';
import type { Pauses } from './pauses.ts';

/** For the way of the offer and that of its answer, so that the framework itself has the whole time. */
const TRAVEL_MS = 5_000;
/** A framework that takes anything waits so many times as long as a request: it may not need anything. */
const TAKER_PATIENCE = 2;

export class OfferTimes {
  private readonly parts: {
    readonly clock: Clock;
    readonly allocator: Allocator;
    readonly offers: Offers;
    readonly lending: Lending;
    readonly frameworks: Frameworks;
    readonly pauses: Pauses;
    readonly settings: Pick<OfferSettings, 'timeoutMs' | 'contendedTimeoutMs'>;
  };
  /** Monotonic: since when some framework has waited for offers that others have. */
  private takersWaitSinceMs: number | undefined;
  /** Nobody waits for these until they have answered an offer. */
  private readonly doubted = new WeakSet<Framework>();

  constructor(parts: OfferTimes['parts']) {
    this.parts = parts;
  }

  tick(): void {
    const { clock, allocator, offers, lending, pauses, settings } = this.parts;
    if (offers.size === 0) {
      this.takersWaitSinceMs = undefined;
      return;
    }
    const nowMs = clock.monotonicMs();
    const isContended = allocator.isContended();
    const takers = this.takers();
    const takerWaits = takers.some((taker) => this.waits(taker));
    this.takersWaitSinceMs = takerWaits ? (this.takersWaitSinceMs ?? nowMs) : undefined;
    const waitedMs = nowMs - (this.takersWaitSinceMs ?? nowMs);
    const silent = new Set<Framework>();
    let wasInVain = false;
    for (const offer of [...offers.all()]) {
      const { framework } = offer;
      const ageMs = nowMs - offer.madeAtMs;
      const isWanted = isContended || (takerWaits && pauses.isSilent(framework));
      const isInTheWay = isWanted && ageMs >= settings.contendedTimeoutMs;
      const holdsTakerUp =
        Math.min(ageMs, waitedMs) >= TAKER_PATIENCE * settings.contendedTimeoutMs;
      const isOver = framework.stream?.isPatient
        ? ageMs >= settings.timeoutMs + TRAVEL_MS &&
          (isContended || offer.wasLent || takers.some((other) => other !== framework))
        : isInTheWay || ageMs >= settings.timeoutMs;
      if ((isInTheWay || holdsTakerUp) && !framework.answersOffers && lending.lend(offer))
        wasInVain = true;
      if (isOver) {
        offers.rescind(offer);
        silent.add(framework);
      }
    }
    if (wasInVain) this.doubtNewcomers(takers);
    for (const framework of silent) {
      framework.answersOffers = false;
      this.doubted.add(framework);
      pauses.begin(framework);
    }
  }

  /** After each allocation. True: something is free again, for the next in line. */
  lendAtOnce(made: readonly Offer[]): boolean {
    const { allocator, lending } = this.parts;
    const doubtful = made.filter(({ framework }) => this.doubted.has(framework));
    const isWanted =
      doubtful.length > 0 &&
      (allocator.isContended() || this.takers().some((taker) => this.waits(taker)));
    return isWanted && doubtful.filter((offer) => lending.lend(offer)).length > 0;
  }

  /** Before its answer to an offer is carried out. */
  answered(framework: Framework): void {
    const { lending, pauses } = this.parts;
    framework.answersOffers = true;
    this.doubted.delete(framework);
    pauses.answered(framework);
    lending.reclaimAll(framework);
  }

  /**
   * Who has waited for one that did not answer is not to wait for each further one in turn. For a single one he does: its
   * first task could be lost else, and one forgotten `curl` is to cost no task.
   */
  private doubtNewcomers(takers: readonly Framework[]): void {
    const newcomers = takers.filter((taker) => !taker.answersOffers && this.waits(taker));
    if (newcomers.length > 1) for (const newcomer of newcomers) this.doubted.add(newcomer);
  }

  private takers(): readonly Framework[] {
    return [...this.parts.frameworks.all()].filter(({ taking }) => taking.size > 0);
  }

  /** Who sits on his first offers lacks none. */
  private waits(taker: Framework): boolean {
    return taker.answersOffers || (taker.offers.size === 0 && !this.parts.pauses.isSilent(taker));
  }
}

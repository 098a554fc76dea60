/**
 * Decides when one domain's certificate is ordered. Times are monotonic.
 *
 * Let's Encrypt allows five failed validations of a name in an hour. It pauses the name after 1,152
 * in a row, of which it forgives one a day. Caddy validates up to three times for one of our orders.
 */

import { HOUR_MS } from '#protocol/core/units.ts';

/** For an order that has left no trace, and so has probably not reached the CA. */
const SILENT_DELAY_MS = 10_000;
const FAILURE_DELAY_MS = 600_000;
const DELAY_MAX_MS = 6 * HOUR_MS;
/** Beyond this many orders, there is only one for each `FORGIVEN_MS`. */
const ORDERS_MAX = 100;
/** More are kept for restarts, and for the moments at which the checks begin to pass. */
const ORDERS_AFTER_RESTART_MAX = 150;
const ORDERS_AFTER_REPAIR_MAX = 200;
const FORGIVEN_MS = 72 * HOUR_MS;
/**
 * Our checks may be wrong: behind NAT, a host often cannot reach its own public address. So an
 * obstacle only postpones the first order, by this time. A first order may also take this long.
 */
export const PATIENCE_MS = 60_000;

/** What outlasts a restart. These times are by the wall clock. */
export interface SavedSchedule {
  readonly orders: number;
  readonly sinceMs: number;
  readonly orderedAtMs: number;
  readonly notBeforeMs: number;
  readonly hasFailed: boolean;
  readonly obstacle: string | undefined;
}

export class OrderSchedule {
  sinceMs: number;
  /** All orders since `sinceMs`. Nothing lowers it, so no sequence of checks can exceed the budget. */
  private orders = 0;
  /** The latest of `orders`, which count for the delay: 0 <= streak <= orders. */
  private streak = 0;
  /** The time of the last order, or `sinceMs` before the first. */
  private orderedAtMs: number;
  private notBeforeMs = 0;
  private hasFailed = false;
  private isRestarted = false;
  private obstacle: string | undefined;

  constructor(nowMs: number) {
    this.sinceMs = this.orderedAtMs = nowMs;
  }

  /**
   * Operators restart the ingress after a repair that our checks cannot see, so a restart shortens
   * the delay to the first one. `originMs` is the wall clock's time at the monotonic time 0.
   */
  restore(saved: SavedSchedule, originMs: number): void {
    // The wall clock may have been set back.
    this.sinceMs = Math.min(this.sinceMs, saved.sinceMs - originMs);
    this.orderedAtMs = Math.min(this.orderedAtMs, saved.orderedAtMs - originMs);
    this.notBeforeMs = saved.notBeforeMs && saved.notBeforeMs - originMs;
    ({ orders: this.orders, hasFailed: this.hasFailed, obstacle: this.obstacle } = saved);
    this.streak = 1;
    this.isRestarted = true;
  }

  save(originMs: number): SavedSchedule {
    const { orders, hasFailed, obstacle } = this;
    return {
      ...{ orders, hasFailed, obstacle },
      sinceMs: this.sinceMs + originMs,
      orderedAtMs: this.orderedAtMs + originMs,
      notBeforeMs: this.notBeforeMs && this.notBeforeMs + originMs,
    };
  }

  get dueAtMs(): number {
    const isRepaired = this.streak === 0 && this.obstacle === undefined;
    const ordersMax = this.isRestarted ? ORDERS_AFTER_RESTART_MAX : ORDERS_MAX;
    const excess = this.orders + 1 - (isRepaired ? ORDERS_AFTER_REPAIR_MAX : ordersMax);
    const affordableAtMs = this.sinceMs + excess * FORGIVEN_MS;
    return Math.max(this.orderedAtMs + this.getDelayMs(), affordableAtMs, this.notBeforeMs);
  }

  /** `obstacle` is undefined if the checks pass, and otherwise changes with what they have found. */
  recordCheck(obstacle: string | undefined): void {
    // The cause of the earlier failures is gone, or may be.
    if (obstacle !== this.obstacle)
      this.streak = obstacle === undefined ? 0 : Math.min(this.streak, 1);
    this.obstacle = obstacle;
  }

  recordOrder(nowMs: number): void {
    this.orders += 1;
    this.streak += 1;
    this.isRestarted = false;
    this.orderedAtMs = nowMs;
  }

  /** `notBeforeMs` is the end of a rate limit. */
  recordFailure(notBeforeMs = 0): void {
    this.hasFailed = true;
    this.notBeforeMs = notBeforeMs;
  }

  private getDelayMs(): number {
    const isObstructed = this.obstacle !== undefined;
    if (this.streak === 0) return isObstructed ? PATIENCE_MS : 0;
    const firstMs = isObstructed || this.hasFailed ? FAILURE_DELAY_MS : SILENT_DELAY_MS;
    return Math.min(firstMs * 2 ** (this.streak - 1), DELAY_MAX_MS);
  }
}

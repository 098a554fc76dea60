/**
 * Requests that wait for a later turn: because earlier ones have used up the turn's time, or because
 * the master's lease had run out, as it has after a long pause.
 *
 * If the lease is renewed, no other master was elected meanwhile, and the requests are served in
 * order. Otherwise the next leader may have received them too, since each leadership has its own
 * queue group. They then fail as indefinite, and only after a delay, so that the error does not
 * overtake that leader's reply.
 */

import { TurnBudget } from '#actors/core/time-slicer.ts';
import type { Clock, Timer } from '#actors/ports/actor.ts';
import { limits } from '#protocol/core/limits.ts';

export interface HeldRequest {
  readonly bytes: number;
  serve(): void;
  /** The outcome is unknown. Undefined for a task request, which its caller retains. */
  readonly fail: (() => void) | undefined;
  /** Refuses the request as one too many. Undefined without a reply subject: it is then served. */
  readonly refuse: (() => void) | undefined;
}

/** After the end of the leadership, the time that the next leader gets for its replies. */
export const NEXT_LEADER_MS = 2000;

export class HeldRequests {
  private readonly clock: Clock;
  private readonly mayServe: () => boolean;
  private readonly budget: TurnBudget;
  /** In order of arrival, each with its monotonic time. */
  private readonly requests = new Map<HeldRequest, number>();
  private bytes = 0;
  private timer: Timer | undefined;
  private holdMs: number = limits.requestDeadlineMs;

  constructor(clock: Clock, mayServe: () => boolean) {
    this.clock = clock;
    this.mayServe = mayServe;
    this.budget = new TurnBudget(clock);
  }

  get isEmpty(): boolean {
    return this.requests.size === 0;
  }

  /** Serves the request now if it can, and otherwise holds it. */
  add(request: HeldRequest): void {
    const mayServe = this.mayServe();
    if (mayServe && this.isEmpty && !this.budget.isSpent) this.budget.spend(request.serve);
    // When we hold too much and cannot serve, a new request fails at once. Otherwise the oldest
    // ones make room for it.
    else if (!mayServe && this.isFull && request.fail !== undefined) request.fail();
    else {
      for (const [oldest] of this.requests) {
        if (!this.isFull) break;
        this.remove(oldest);
        (oldest.refuse ?? oldest.serve)();
      }
      this.requests.set(request, this.clock.monotonicMs());
      this.bytes += request.bytes;
      if (this.requests.size === 1) this.scheduleFailure();
    }
  }

  /** Call at the end of each turn. Refuses requests whose clients have probably given up. */
  serveSome(): void {
    this.budget.renew(() => {
      if (this.isEmpty || !this.mayServe()) return;
      for (const [request, sinceMs] of this.requests) {
        if (this.budget.isSpent) break;
        this.remove(request);
        const isLate = this.clock.monotonicMs() - sinceMs > limits.requestDeadlineMs;
        this.budget.spend((isLate && request.refuse) || request.serve);
      }
      this.scheduleFailure();
    });
  }

  /** Called when the leadership has ended: no request will be served any more. */
  end(): void {
    this.holdMs = NEXT_LEADER_MS;
    this.scheduleFailure();
  }

  private get isFull(): boolean {
    return this.requests.size >= limits.operationsWaiting || this.bytes >= limits.waitingBytes;
  }

  /** Fails the held requests unless some are served in time. */
  private scheduleFailure(): void {
    this.timer?.cancel();
    if (this.isEmpty) return;
    this.timer = this.clock.after(this.holdMs, () => {
      for (const [request] of this.requests) {
        if (request.fail === undefined) continue;
        this.remove(request);
        request.fail();
      }
    });
  }

  private remove(request: HeldRequest): void {
    this.requests.delete(request);
    this.bytes -= request.bytes;
  }
}

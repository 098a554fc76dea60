/**
 * Queues requests while the leader recovers, has briefly lost contact with the quorum, or has used
 * up the turn's time. Most frameworks ignore the HTTP status of a call, so rejecting one during a
 * subscription would lose it.
 */

import { TurnBudget } from '#actors/core/time-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';

/**
 * Longer than a master's session timeout: by then the master leads again or knows that it does not.
 */
const WAIT_TIMEOUT_MS = 5000;
const BYTES_MAX = 64 * 1024 * 1024;
/** The estimated memory cost of a request without its body. */
const HEAD_BYTES = 16 * 1024;

interface PendingRequest {
  readonly untilMs: number;
  readonly bytes: number;
  readonly resume: () => void;
}

export class PendingRequestQueue {
  private readonly clock: Clock;
  private readonly queue: PendingRequest[] = [];
  private readonly budget: TurnBudget;
  private readonly mustWait: () => boolean;
  private bytes = 0;

  constructor(clock: Clock, mustWait: () => boolean) {
    this.clock = clock;
    this.mustWait = mustWait;
    this.budget = new TurnBudget(clock);
  }

  /** Calls `resume` immediately if the request need not wait, or if the queue is full. */
  add({ body }: RoutedRequest, resume: () => void): void {
    const bytes = HEAD_BYTES + body.length;
    const mustWait = this.queue.length > 0 || this.budget.isSpent || this.mustWait();
    if (!mustWait || this.bytes + bytes > BYTES_MAX) this.budget.spend(resume);
    else {
      this.bytes += bytes;
      this.queue.push({ untilMs: this.clock.monotonicMs() + WAIT_TIMEOUT_MS, bytes, resume });
    }
  }

  /**
   * Releases requests in arrival order. While `mustWait` is true, releases only those that have
   * timed out.
   */
  release(): void {
    const { queue, budget, clock } = this;
    budget.renew(() => {
      while (queue.length > 0 && !budget.isSpent) {
        if (this.mustWait() && queue[0]!.untilMs > clock.monotonicMs()) return;
        const { bytes, resume } = queue.shift()!;
        this.bytes -= bytes;
        budget.spend(resume);
      }
    });
  }
}

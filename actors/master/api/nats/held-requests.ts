/**
 * Requests that arrived while the master's lease had run out, as it has after a long pause.
 *
 * If the lease is renewed, no other master was elected meanwhile, and the requests are served in
 * order. Otherwise the next leader may have received them too, since each leadership has its own
 * queue group. They then fail as indefinite, and only after a delay, so that the error does not
 * overtake that leader's reply.
 */
import { limits } from '../../../../protocol/core/limits.ts';
import type { Clock, Timer } from '../../../ports/actor.ts';

export interface HeldRequest {
  serve(): void;
  fail(): void;
}

/** After the end of the leadership, the time that the next leader gets for its replies. */
const NEXT_LEADER_MS = 2000;

export class HeldRequests {
  private readonly clock: Clock;
  private requests: HeldRequest[] = [];
  private timer: Timer | undefined;
  private holdMs: number = limits.requestDeadlineMs;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get isEmpty(): boolean {
    return this.requests.length === 0;
  }

  add(request: HeldRequest): void {
    if (this.requests.length >= limits.operationsWaiting) request.fail();
    else if (this.requests.push(request) === 1) this.scheduleFailure();
  }

  serveAll(): void {
    for (const request of this.takeAll()) request.serve();
  }

  /** Called when the leadership has ended: no request will be served any more. */
  end(): void {
    this.holdMs = NEXT_LEADER_MS;
    if (!this.isEmpty) this.scheduleFailure();
  }

  private scheduleFailure(): void {
    this.timer?.cancel();
    this.timer = this.clock.after(this.holdMs, () => {
      for (const request of this.takeAll()) request.fail();
    });
  }

  private takeAll(): HeldRequest[] {
    const { requests } = this;
    this.requests = [];
    this.timer?.cancel();
    return requests;
  }
}

/**
 * Queues requests while the leader recovers or has briefly lost contact with the quorum. Most
 * frameworks ignore the HTTP status of a call, so rejecting one during a subscription would lose
 * it.
 */
import type { Clock } from '../../../ports/actor.ts';
import type { RoutedRequest } from '../../../shared/http/routes.ts';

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
  private bytes = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get isEmpty(): boolean {
    return this.queue.length === 0;
  }

  /** Calls `resume` immediately if the queue is full. */
  add({ body }: RoutedRequest, resume: () => void): void {
    const bytes = HEAD_BYTES + body.length;
    if (this.bytes + bytes > BYTES_MAX) resume();
    else {
      this.bytes += bytes;
      this.queue.push({ untilMs: this.clock.monotonicMs() + WAIT_TIMEOUT_MS, bytes, resume });
    }
  }

  /**
   * Releases requests in arrival order. While `mustWait` is true, releases only those that have
   * timed out.
   */
  release(mustWait: () => boolean): void {
    while (!this.isEmpty && (!mustWait() || this.queue[0]!.untilMs <= this.clock.monotonicMs())) {
      const { bytes, resume } = this.queue.shift()!;
      this.bytes -= bytes;
      resume();
    }
  }
}

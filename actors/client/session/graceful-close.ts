/**
 * Closes a session gracefully: waits for pending writes, then asks any coord to close the session, and retries until one
 * does. If that takes too long, the session is left to expire.
 */
import { pack } from '#protocol/core/codec.ts';
import type { Clock } from '../../ports/actor.ts';
import type { RequestMultiplexer } from '../request-multiplexer.ts';
import type { OwnerConnection } from './owner-connection.ts';
import { isSessionGone } from './request-queue.ts';

/** Pending writes get the first half of this time. */
const CLOSE_TIMEOUT_MS = 3_000;

export interface GracefulCloseDeps {
  readonly clock: Clock;
  readonly owner: OwnerConnection;
  readonly subject: string;
  readonly requests: () => RequestMultiplexer | undefined;
  readonly hasPendingWrites: () => boolean;
  readonly onSent: () => void;
  /** Called when the session is closed, or when the timeout is over. */
  readonly onFinished: () => void;
}

export class GracefulClose {
  private readonly deps: GracefulCloseDeps;
  private deadlineAtMs = 0;
  private retryAtMs = 0;

  constructor(deps: GracefulCloseDeps) {
    this.deps = deps;
  }

  start(): void {
    this.deadlineAtMs = this.deps.clock.monotonicMs() + CLOSE_TIMEOUT_MS;
    this.retryAtMs = 0;
  }

  /** Takes the next step. Call it regularly after `start`, until `onFinished`. */
  advance(): void {
    const { clock, owner, subject, requests, hasPendingWrites, onSent, onFinished } = this.deps;
    const { attachment } = owner;
    const nowMs = clock.monotonicMs();
    if (attachment === undefined || nowMs >= this.deadlineAtMs) {
      onFinished();
      return;
    }
    if (hasPendingWrites() && nowMs < this.deadlineAtMs - CLOSE_TIMEOUT_MS / 2) return;
    if (nowMs < this.retryAtMs) return;
    this.retryAtMs = nowMs + owner.timing.attachRetryMs;
    onSent();
    const { session: sessionId, password } = attachment;
    requests()?.request(subject, pack({ sessionId, password }), CLOSE_TIMEOUT_MS, (outcome) => {
      if (outcome.kind === 'reply' || (outcome.kind === 'error' && isSessionGone(outcome.error)))
        onFinished();
    });
  }
}

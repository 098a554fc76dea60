/**
 * Rate-limits framework calls with token buckets, so that one framework cannot starve the others.
 * Rejecting must be cheaper than handling: a throttled client is briefly recognized by its reply
 * inbox, and its messages are rejected without being decoded.
 */

import type { Clock } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FrameworkId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { isInbox } from '#protocol/nats/subjects.ts';
import type { Framework } from '../../model/framework.ts';
import type { FrameworkStore } from '../../state/framework-store.ts';

/** Bucket capacity, in seconds of the rate. */
const BURST_SECONDS = 1;
const THROTTLE_MS = 100;
/**
 * Limit on throttled inboxes. A client that rotates inboxes to evade throttling pays as much as the
 * master does.
 */
const THROTTLED_MAX = 1000;
/** Shared by all unsubscribed frameworks. After a failover that is every framework. */
const UNSUBSCRIBED_PER_SECOND = limits.frameworks;

class TokenBucket {
  private readonly clock: Clock;
  private readonly perSecond: number;
  private tokens: number;
  private atMs: number;

  constructor(clock: Clock, perSecond: number) {
    this.clock = clock;
    this.perSecond = perSecond;
    this.tokens = perSecond * BURST_SECONDS;
    this.atMs = clock.monotonicMs();
  }

  isEmpty(): boolean {
    const nowMs = this.clock.monotonicMs();
    const most = this.perSecond * BURST_SECONDS;
    this.tokens = Math.min(most, this.tokens + ((nowMs - this.atMs) / 1000) * this.perSecond);
    this.atMs = nowMs;
    return this.tokens <= 0;
  }

  /** A call may overdraw the bucket; later calls then wait longer. */
  spend(calls: number): void {
    this.tokens -= Math.min(calls, this.perSecond * BURST_SECONDS);
  }
}

export class RateLimiter {
  private readonly clock: Clock;
  private readonly frameworks: FrameworkStore;
  private readonly frameworkBuckets = new WeakMap<Framework, TokenBucket>();
  private readonly subscribeBucket: TokenBucket;
  private readonly anonymousBucket: TokenBucket;
  /** Throttled clients, by reply inbox. */
  private readonly throttled = new Map<string, { readonly untilMs: number; error: MesozooError }>();

  constructor(clock: Clock, frameworks: FrameworkStore) {
    this.clock = clock;
    this.frameworks = frameworks;
    this.subscribeBucket = new TokenBucket(clock, UNSUBSCRIBED_PER_SECOND);
    this.anonymousBucket = new TokenBucket(clock, UNSUBSCRIBED_PER_SECOND);
  }

  /** Throws TOO_MANY_REQUESTS. */
  admitCaller(reply: string | undefined): void {
    // Fast path: usually no client is throttled.
    if (this.throttled.size === 0 || reply === undefined) return;
    const caller = getInboxPrefix(reply);
    const rejection = this.throttled.get(caller);
    if (rejection === undefined) return;
    if (rejection.untilMs > this.clock.monotonicMs()) throw rejection.error;
    this.throttled.delete(caller);
  }

  /** `call` has not been validated yet. Throws TOO_MANY_REQUESTS. */
  admit(call: Readonly<Record<string, unknown>>, reply: string | undefined): void {
    const framework = this.identifyFramework(call);
    const bucket =
      framework === undefined
        ? call.type === 'SUBSCRIBE'
          ? this.subscribeBucket
          : this.anonymousBucket
        : this.getBucket(framework);
    if (bucket.isEmpty()) {
      const error = new MesozooError(
        'TOO_MANY_REQUESTS',
        framework === undefined
          ? `unsubscribed frameworks exceed the limit of ${UNSUBSCRIBED_PER_SECOND} calls a second: retry later`
          : `framework ${framework.id} exceeds the limit of ${limits.callsPerSecond} calls a second: retry later`,
      );
      // Under an import's prefix or an added one, different clients may share all but the last token.
      if (reply !== undefined && isInbox(reply)) this.throttle(getInboxPrefix(reply), error);
      throw error;
    }
    bucket.spend(1);
  }

  /**
   * Takes one token, for an API that delays calls instead of rejecting them. Returns false if the
   * bucket is empty.
   */
  tryAcquire(framework: Framework): boolean {
    const bucket = this.getBucket(framework);
    if (bucket.isEmpty()) return false;
    bucket.spend(1);
    return true;
  }

  /** A call with several items costs one token per item. */
  charge(framework: Framework, items: number): void {
    if (items > 1) this.getBucket(framework).spend(items - 1);
  }

  private throttle(caller: string, error: MesozooError): void {
    if (this.throttled.size >= THROTTLED_MAX) this.throttled.clear();
    this.throttled.set(caller, { untilMs: this.clock.monotonicMs() + THROTTLE_MS, error });
  }

  /** Requires the stream id too, so that an impostor cannot drain a framework's bucket. */
  private identifyFramework({ framework_id, stream_id }: Readonly<Record<string, unknown>>) {
    const id = (framework_id as { value?: unknown } | null | undefined)?.value;
    if (typeof id !== 'string' || typeof stream_id !== 'string') return undefined;
    const framework = this.frameworks.get(id as FrameworkId);
    return framework?.stream?.id === stream_id ? framework : undefined;
  }

  private getBucket(framework: Framework): TokenBucket {
    return this.frameworkBuckets.getOrInsertComputed(
      framework,
      () => new TokenBucket(this.clock, limits.callsPerSecond),
    );
  }
}

/** A NATS client uses one inbox prefix for all replies; the last token identifies the request. */
function getInboxPrefix(reply: string): string {
  const end = reply.lastIndexOf('.');
  return end > reply.indexOf('.') ? reply.slice(0, end) : reply;
}

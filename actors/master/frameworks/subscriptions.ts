/**
 * Deduplicates SUBSCRIBE calls over NATS. Each call names a new inbox, so a known inbox marks a
 * duplicate, which must not displace a later subscriber. Neither may a delayed call from a
 * connection that its instance has abandoned: the instance would be failed over by itself.
 */

import { BoundedMap } from '../../shared/bounded-map.ts';
import type { EventStream } from '../model/event-stream.ts';
import type { Framework } from '../model/framework.ts';

export interface Subscription {
  readonly framework: Framework;
  readonly stream: EventStream;
}

/** Duplicates arrive soon after the original, so a short history is enough. */
const REMEMBERED_MAX = 1000;

export class Subscriptions {
  private readonly byInbox = new BoundedMap<string, Subscription>(REMEMBERED_MAX);
  /**
   * The highest attempt number of each instance, which is identified by the inbox without its last
   * token.
   */
  private readonly attempts = new BoundedMap<string, number>(REMEMBERED_MAX);

  find(inbox: string): Subscription | undefined {
    return this.byInbox.get(inbox);
  }

  /** Whether the same instance has subscribed again since, and so has abandoned this inbox. */
  isSuperseded(inbox: string): boolean {
    const { instance, attempt } = parse(inbox);
    return attempt < (this.attempts.get(instance) ?? 0);
  }

  add(inbox: string, subscription: Subscription): void {
    this.byInbox.set(inbox, subscription);
    const { instance, attempt } = parse(inbox);
    this.attempts.delete(instance);
    this.attempts.set(instance, attempt);
  }
}

/** An inbox without a trailing number has attempt 0. */
function parse(inbox: string): { readonly instance: string; readonly attempt: number } {
  const [, instance, attempt] = /^(.*)\.(\d{1,15})$/.exec(inbox) ?? [];
  return instance === undefined
    ? { instance: inbox, attempt: 0 }
    : { instance, attempt: Number(attempt) };
}

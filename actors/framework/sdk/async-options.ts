/** The options and handlers of the promise-based SDK. */
import type { z } from 'zod';
import type { frameworkInfo } from '#protocol/frameworks/framework-api.ts';
import type { Offer, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { OfferConstraints } from '#protocol/frameworks/offer-constraints.ts';
import type { Abortable } from '../../client/abort.ts';
import type { SchedulerHandlers } from './scheduler-handlers.ts';

/** The signal aborts only the wait for the first subscription. */
export interface SubscribeOptions extends Abortable {
  /** Only `name` is required. Pass the `id` of an earlier run to take over its tasks. */
  readonly info: Partial<z.input<typeof frameworkInfo>> & { readonly name: string };
  /** Roles of `info` that get no offers until `revive` is called. */
  readonly suppressedRoles?: readonly string[];
  /** Restricts, per role, which agents are offered. Default: all agents. */
  readonly offerConstraints?: OfferConstraints;
  /** The first token of every subject. Default: `mz`. */
  readonly cluster?: string;
  /** Timeout for the first subscription. Resubscriptions are retried indefinitely. */
  readonly deadlineMs?: number;
  /** Handlers for messages from the framework's executors and for their termination. */
  readonly executors?: Pick<SchedulerHandlers, 'message' | 'executorEnded'>;
}

export interface Handlers {
  /**
   * Offers that the handler neither accepts nor declines stay outstanding until the master rescinds
   * them.
   */
  offers(offers: readonly Offer[]): void | Promise<void>;
  /** The update is acknowledged after the handler returns. */
  update?(status: TaskStatus): void | Promise<void>;
}

export interface OutputRange {
  readonly stream?: 'stdout' | 'stderr';
  readonly offset?: number;
  readonly length?: number;
}

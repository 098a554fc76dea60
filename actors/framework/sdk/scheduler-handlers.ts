/** The callbacks through which a framework receives the events of the scheduler API. */

import type { MesozooError } from '#protocol/core/errors.ts';
import type {
  ExecutorMessage,
  Failure,
  MasterInfo,
  Offer,
  TaskStatus,
} from '#protocol/frameworks/framework-events.ts';
import type { OperationStatus } from '#protocol/frameworks/operation-api.ts';
import type { CallBody } from './scheduler-link.ts';

export interface Subscribed {
  readonly frameworkId: string;
  readonly masterInfo: MasterInfo;
}

/**
 * Event handlers. They are never called from inside a scheduler method; events without a handler
 * are dropped.
 */
export interface SchedulerHandlers {
  /**
   * A subscription has started: the first one, or a new one after a leader change or a lost event.
   * Earlier offers are invalid, and unacknowledged updates are resent. Call `reconcile` to learn
   * about other changes.
   */
  subscribed?(subscribed: Subscribed): void;
  /**
   * Each offer can be accepted or declined once, alone or together with other offers of the same
   * agent.
   */
  offers?(offers: readonly Offer[]): void;
  /** The offer is no longer valid. Tasks of an ACCEPT that is already in flight get TASK_LOST. */
  rescinded?(offerId: string): void;
  /** A status with a `uuid` is resent until it is acknowledged, so it may be delivered twice. */
  update?(status: TaskStatus): void;
  /**
   * The status of an operation that has an `id`. It is acknowledged when the handler returns, and
   * may be delivered twice.
   */
  operation?(status: OperationStatus): void;
  /** An agent was removed. Each of its tasks also gets a status update. */
  failure?(agentId: string): void;
  /** An executor has terminated, successfully or not. Delivery is best effort. */
  executorEnded?(end: Failure): void;
  message?(message: ExecutorMessage): void;
  /**
   * The subscription has ended permanently: another instance took over, or the framework was torn
   * down.
   */
  error?(message: string): void;
  /** A call that was made without a reply callback has failed. */
  callFailed?(call: CallBody, error: MesozooError): void;
}

/**
 * The event stream of one framework subscription. Each API (NATS, HTTP) has its own
 * implementation.
 */
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';
import type { Cause } from './causes.ts';

export interface EventStream {
  /** The stream id, which every call of the subscription must carry. */
  readonly id: string;
  /** The framework uses the Mesos HTTP API, and relies on Mesos' timing of offers and retries. */
  readonly usesMesosTiming?: boolean;
  deliver(event: FrameworkEvent, cause?: Cause): void;
  /** Records a sign of life from the framework. */
  markAlive(): void;
  /**
   * Returns whether a call with this sequence number was already received, and records the number.
   * A call without one is never a duplicate.
   */
  isDuplicate(sequence: number | undefined): boolean;
  /** Called periodically. Returns whether the framework is still connected. */
  tick(): boolean;
  end(): void;
}

/** A framework that misses three heartbeats subscribes again. */
export const HEARTBEAT_SECONDS = 2;

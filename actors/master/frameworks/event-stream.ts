/** Where the events of one subscription go: each door has streams of its own (`doors/`). */
import type { FrameworkEvent } from '../../../protocol/frameworks/framework-api.ts';
import type { Cause } from './causes.ts';

export interface EventStream {
  /** Every call of the subscription carries it. */
  readonly id: string;
  /** Its framework was written for Mesos, and counts on Mesos' times: for offers, and between repeats. */
  readonly isPatient?: boolean;
  deliver(event: FrameworkEvent, cause?: Cause): void;
  /** The framework has shown that it is there. */
  heard(): void;
  /** Says whether the call of this number was taken before; it counts as taken from now on. Without a number it is new. */
  isRepeat(sequence: number | undefined): boolean;
  /** From time to time; whether the framework is still there. */
  tick(): boolean;
  end(): void;
}

/** Of HEARTBEAT; a framework that misses three of them subscribes again. */
export const HEARTBEAT_SECONDS = 2;

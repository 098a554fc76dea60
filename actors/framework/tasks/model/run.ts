/** What a call has stored if it is a run of a workflow (docs/design/workflows.md). */

import type { TaskId } from '#protocol/core/ids.ts';
import type { CallError } from '#protocol/tasks/calls/worker-messages.ts';
import type { TransitionView } from '#protocol/workflows/run-views.ts';
import type { RunSnapshot, WorkflowEvent } from '#protocol/workflows/transitions.ts';

export interface RunStep {
  readonly serial: number;
  name: string;
  /** Follows from the serial, through an idempotency key. */
  readonly taskId: TaskId;
  /** As the machine has written it. */
  readonly request: object;
  /** Its end is pending. */
  hasEnded?: true | undefined;
  /** Its state was left. It stays until its task has ended. */
  isAbandoned?: true | undefined;
}

export interface RunTimer {
  readonly serial: number;
  name: string;
  dueAtMs: number;
  readonly event?: WorkflowEvent | undefined;
  hasFired?: true | undefined;
}

/** A trigger that waits for its transition. A step or timer is named by its serial. */
export type PendingTrigger =
  | { readonly kind: 'start' }
  | { readonly kind: 'none' }
  | { readonly kind: 'event'; readonly serial: number; readonly event: WorkflowEvent }
  | { readonly kind: 'step' | 'timer'; readonly serial: number };

export interface EventKey {
  /** The event's. */
  readonly serial: number;
  /** From then on the key may be forgotten. */
  readonly untilMs: number;
  /** Undefined while the event is pending. */
  isTaken?: boolean;
}

export interface Run {
  /** The last number that a step, timer, event or transition has got. */
  serial: number;
  snapshot?: RunSnapshot;
  /** What a deployment must not remove from the machine. */
  points: readonly string[];
  steps: RunStep[];
  timers: RunTimer[];
  /** Oldest first. An attempt computes the transition for the first, which stays until its result. */
  pending: PendingTrigger[];
  /** By a hash of the idempotency key. */
  keys?: Record<string, EventKey>;
  transitions: TransitionView[];
  transitionsDropped?: number;
  /** The run is stopped until it is retried. */
  error?: CallError | undefined;
  /** The attempts in a row whose worker has died. */
  crashes?: number | undefined;
  /** How the task will end, once all its steps have. */
  ending?: 'done' | 'cancelled';
}

export function createRun(): Run {
  return {
    serial: 0,
    points: [],
    steps: [],
    timers: [],
    pending: [{ kind: 'start' }],
    transitions: [],
  };
}

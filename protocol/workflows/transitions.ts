/**
 * What the master asks of a worker for a run of a workflow (docs/design/workflows.md): one
 * transition, as the input and the result of an attempt. It is pure, so it may be repeated.
 *
 * A state is named by its path, `payment.charging`. A *wait point* is what a stored run relies on
 * in its machine: a state, a step (`charging invoke 0`) or a timer (`awaiting after 60000`).
 */

import {
  anyText,
  type Checked,
  check,
  flag,
  isMap,
  list,
  numberIn,
  optional,
  record,
  table,
  text,
} from '../core/checks.ts';
import type { CallError } from '../tasks/calls/worker-messages.ts';

export interface WorkflowEvent {
  readonly type: string;
  readonly [field: string]: unknown;
}

const name = text(1024);
const anyValue = optional(check<unknown>(() => true));
const event = check<WorkflowEvent>((value) => isMap(value) && anyText(value.type));

const snapshot = record({
  /** The innermost active states. */
  states: list(name),
  context: anyValue,
  /** By history state: the states that it would restore. */
  history: optional(table(list(name))),
});
export type RunSnapshot = Checked<typeof snapshot>;

export type Trigger =
  /** The master has had to withdraw the trigger of an attempt, which then changes nothing. */
  | { readonly kind: 'none' }
  | { readonly kind: 'start'; readonly input?: unknown }
  | { readonly kind: 'event'; readonly event: WorkflowEvent }
  /** A delayed `raise` has an `event`, and an `after` only its name. */
  | { readonly kind: 'timer'; readonly name: string; readonly event?: WorkflowEvent | undefined }
  | { readonly kind: 'done'; readonly name: string; readonly output?: unknown }
  | { readonly kind: 'error'; readonly name: string; readonly error: CallError };

export interface TransitionRequest {
  readonly trigger: Trigger;
  /** Absent at the start. */
  readonly snapshot?: RunSnapshot | undefined;
  /** The names of the steps and timers that the run awaits, without the one of the trigger. */
  readonly steps: readonly string[];
  readonly timers: readonly string[];
  /** Differs in each transition of a run. */
  readonly serial: number;
}

/** With `continues`, the run has this step or timer already, under that name. */
const awaitedFields = { name, continues: optional(name) };

export const transitionResult = record({
  /** Whether the machine had a transition for the trigger. */
  isTaken: flag,
  snapshot,
  points: list(name),
  /** All that the run awaits now. The master ends its other steps and timers. */
  steps: list(record({ ...awaitedFields, request: optional(check<object>(isMap)) })),
  timers: list(
    record({
      ...awaitedFields,
      delayMs: optional(numberIn(0, Number.MAX_SAFE_INTEGER)),
      event: optional(event),
    }),
  ),
  /** The machine has reached a final state, with this `output`. */
  isDone: optional(flag),
  output: anyValue,
});
export type TransitionResult = Checked<typeof transitionResult>;

/** The name of the error of a transition for a failed step that the machine does not handle. */
export const UNHANDLED_STEP_ERROR = 'UnhandledStepError';

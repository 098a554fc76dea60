/** Runs and workflows as the public API shows them. */

import type { CallError } from '../tasks/calls/worker-messages.ts';
import type { TaskState } from '../tasks/task-states.ts';
import type { Trigger } from './transitions.ts';

export interface RunReference {
  readonly workflow?: string | undefined;
  readonly id?: string | undefined;
  readonly owner?: string | undefined;
  readonly taskId?: string | undefined;
}

/** `stopped`: by an error, until it is retried. `cancelled` includes a failed dependency. */
export const runStatuses = ['active', 'stopped', 'held', 'done', 'cancelled'] as const;
export type RunStatus = (typeof runStatuses)[number];

export interface RunSummary {
  /** As the reader would write it. */
  readonly workflow: string;
  /** Absent for a run that was submitted as a task or a step, and for those who may not read it. */
  readonly id?: string | undefined;
  readonly taskId: string;
  readonly number: number;
  readonly owner: string;
  readonly status: RunStatus;
  /** The paths of the innermost active states; none before the first transition. */
  readonly states: readonly string[];
  readonly startedAtMs: number;
  /** The time of its last transition, or of its end. */
  readonly changedAtMs: number;
}

export interface StepView {
  /** `STATE invoke ID`, where the id is the `invoke`'s own, or its position. */
  readonly name: string;
  /** The task may not exist yet, while an earlier step is being killed. */
  readonly taskId: string;
}

export interface TransitionView {
  readonly atMs: number;
  readonly kind: Trigger['kind'];
  /** The type of the event, or the name of the step or timer. */
  readonly name?: string | undefined;
  /** The machine has ignored the trigger. */
  readonly isIgnored?: true | undefined;
  /** The states after it. */
  readonly states: readonly string[];
  /** The steps that it has begun. */
  readonly steps?: readonly StepView[] | undefined;
}

export interface RunView extends RunSummary {
  /** Set for another user's run, which has only the fields of a summary and empty lists. */
  readonly redacted?: true;
  readonly input?: unknown;
  readonly context?: unknown;
  readonly output?: unknown;
  /** Why it is stopped. A reply with a field `error` would be a refusal. */
  readonly failure?: CallError | undefined;
  readonly steps: readonly (StepView & {
    readonly state?: TaskState | undefined;
    /** Its state was left, so it is being killed. */
    readonly isAbandoned?: true | undefined;
  })[];
  readonly timers: readonly { readonly name: string; readonly dueAtMs: number }[];
  /** The events, ends of steps and timers that are stored and not applied yet. */
  readonly pending: number;
  /** The last ones, oldest first. */
  readonly transitions: readonly TransitionView[];
  /** How many earlier ones are not kept. */
  readonly transitionsDropped: number;
  /** The wall time of the leading master. */
  readonly nowMs: number;
}

export interface WorkflowView {
  readonly workflow: string;
  readonly owner: string;
  readonly service: string;
  /** The machine's configuration as JSON, with the names of its functions in their place. */
  readonly definition: string;
  /** The runs that have not ended, by status. */
  readonly runs: Readonly<Partial<Record<RunStatus, number>>>;
  /** Those runs by the path of each active state, the outer ones included. */
  readonly states: Readonly<Record<string, number>>;
}

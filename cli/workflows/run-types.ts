/** The client's methods for runs of workflows, and their options. */

import type { AnyStateMachine, ContextFrom, EventFromLogic, InputFrom, OutputFrom } from 'xstate';
import type { Abortable } from '#actors/client/abort.ts';
import type { WorkflowDefinition } from '#actors/shared/workflows/definition.ts';
import type { RunStatus, RunSummary, RunView } from '#protocol/workflows/run-views.ts';
import type { WorkflowEvent } from '#protocol/workflows/transitions.ts';
import type { Call, CallOptions } from '../calls/call-types.ts';

/** A definition, or a name; `name@user` is a workflow of another user. */
export type WorkflowReference = WorkflowDefinition | string;

export type StartOptions = Pick<
  CallOptions,
  | 'labels'
  | 'priority'
  | 'beginAtMs'
  | 'deadlineAtMs'
  | 'dependsOn'
  | 'traceparent'
  | 'tracestate'
  | 'signal'
>;

export interface RunOptions extends Abortable {
  /** Who has started the run. Default: you. */
  readonly owner?: string | undefined;
}

export interface SendOptions extends RunOptions {
  /** The run gets one event with this key, and a repetition has the result of the first. */
  readonly idempotencyKey?: string | undefined;
  /** How long to wait for the event to be applied (default 60). It stays stored after a timeout. */
  readonly timeoutSeconds?: number | undefined;
}

export interface RunFilter {
  /** Default: all runs that have not ended. */
  readonly status?: RunStatus | undefined;
  /** The path of a state, such as `payment.waiting`. */
  readonly state?: string | undefined;
}

type StartArguments<Input> = undefined extends Input
  ? [input?: Input, options?: StartOptions]
  : [input: Input, options?: StartOptions];

export interface RunClient {
  /** Resolves once the run is stored. An id starts one run. `result` returns the machine's output. */
  start<Machine extends AnyStateMachine>(
    workflow: WorkflowDefinition<Machine>,
    id: string,
    ...rest: StartArguments<InputFrom<NoInfer<Machine>>>
  ): Promise<Call<OutputFrom<Machine>>>;
  start<Output = unknown>(
    workflow: string,
    id: string,
    input?: unknown,
    options?: StartOptions,
  ): Promise<Call<Output>>;
  /**
   * Resolves when the event has been applied and stored, with whether the machine has taken it.
   * Rejects with TIMEOUT if it is stored and still waits, and at once if the run is stopped or held.
   */
  send<Machine extends AnyStateMachine>(
    workflow: WorkflowDefinition<Machine>,
    id: string,
    event: EventFromLogic<NoInfer<Machine>>,
    options?: SendOptions,
  ): Promise<boolean>;
  send(workflow: string, id: string, event: WorkflowEvent, options?: SendOptions): Promise<boolean>;
  /** The context is absent before the first transition. */
  getRun<Machine extends AnyStateMachine>(
    workflow: WorkflowDefinition<Machine>,
    id: string,
    options?: RunOptions,
  ): Promise<RunView & { readonly context?: ContextFrom<Machine> }>;
  getRun(workflow: string, id: string, options?: RunOptions): Promise<RunView>;
  /** Yields the runs of a workflow, the newest first. */
  listRuns(
    workflow: WorkflowReference,
    filter?: RunFilter,
    options?: Abortable,
  ): AsyncIterable<RunSummary>;
  /** Kills the run's steps, and then ends it. Also resolves if it has ended. */
  cancelRun(workflow: WorkflowReference, id: string, options?: RunOptions): Promise<void>;
}

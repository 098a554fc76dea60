/**
 * What a module exports to define a workflow, and the actors that its machine may invoke. A project
 * may have its own copy of the library, so a worker recognizes them by registered symbols.
 */

import type { AnyStateMachine, InputFrom, OutputFrom, PromiseActorLogic } from 'xstate';
import type { FunctionDeclaration } from '#protocol/tasks/calls/function-declaration.ts';
import type { FunctionDefinition } from '#protocol/tasks/calls/function-definition.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';

const DEFINITION = Symbol.for('mesozoo.workflow');
const STEP = Symbol.for('mesozoo.step');

export interface WorkflowSettings
  extends Readonly<Pick<FunctionDeclaration, 'retentionSeconds' | 'callers'>> {
  /** Default: the machine's `id`. */
  readonly name?: string;
  /**
   * Maps what runs of earlier versions wait in to this machine: a state with all below it
   * (`'awaiting': 'approval.open'`), a timer (`'open after 1000': 'open after 5000'`) or a step
   * (`'charging invoke 0': 'charging invoke card'`). A timer keeps its deadline.
   */
  readonly migrate?: Readonly<Record<string, string>>;
}

export interface WorkflowDefinition<Machine extends AnyStateMachine = AnyStateMachine>
  extends WorkflowSettings {
  readonly [DEFINITION]: true;
  readonly name: string;
  readonly machine: Machine;
}

/** Export the result from a file in a service's `functions`, and pass it to `client.start`. */
export function defineWorkflow<Machine extends AnyStateMachine>(
  machine: Machine,
  settings: WorkflowSettings = {},
): WorkflowDefinition<Machine> {
  return { ...settings, name: settings.name ?? machine.id, machine, [DEFINITION]: true };
}

export function isWorkflowDefinition(value: unknown): value is WorkflowDefinition {
  return typeof value === 'object' && value !== null && DEFINITION in value;
}

/** The settings of a step's call, in place of its function's defaults. */
export type StepOptions = Pick<
  SubmitInput,
  'retry' | 'timeoutSeconds' | 'killGraceSeconds' | 'throttle' | 'priority' | 'labels' | 'requeue'
>;

/** An actor that calls a function. Its output is the result, and its error has `name` and `message`. */
export function fromFunction<Input, Output, Parsed>(
  definition: FunctionDefinition<Input, Output, Parsed>,
  options?: StepOptions,
): PromiseActorLogic<Output, Input>;
export function fromFunction<Input = unknown, Output = unknown>(
  name: string,
  options?: StepOptions,
): PromiseActorLogic<Output, Input>;
export function fromFunction(called: { readonly name: string } | string, options?: StepOptions) {
  const name = typeof called === 'string' ? called : called.name;
  return createStepLogic((input) => ({ ...options, function: name, input }));
}

/** An actor that is a run of another workflow. Leaving its state cancels that run. */
export function fromWorkflow<Machine extends AnyStateMachine>(
  definition: WorkflowDefinition<Machine>,
): PromiseActorLogic<OutputFrom<Machine>, InputFrom<Machine>> {
  return createStepLogic((input) => ({ function: definition.name, input }));
}

export interface CommandOutput {
  readonly taskId: string;
  /** With `keepsReport`: what the command has written to `$MESOZOO_SANDBOX/report`. */
  readonly report?: string;
}

/** An actor that runs a command, by default in the source of the workflow's service. */
export function fromCommand<Input = unknown>(
  describe: (input: Input) => Partial<SubmitInput>,
): PromiseActorLogic<CommandOutput, Input> {
  return createStepLogic((input) => describe(input as Input));
}

type BuildRequest = (input: unknown) => object;

/** Returns undefined for an actor that is no step. */
export function findStepBuilder(logic: unknown): BuildRequest | undefined {
  return (logic as { [STEP]?: BuildRequest } | undefined)?.[STEP];
}

/** XState creates the actor in a transition, but only a task ever runs for it. */
function createStepLogic<Output, Input>(build: BuildRequest): PromiseActorLogic<Output, Input> {
  const logic = {
    [STEP]: build,
    getInitialSnapshot: () => ({ status: 'active', output: undefined, error: undefined }),
    getPersistedSnapshot: (snapshot: unknown) => snapshot,
    transition: (snapshot: unknown) => snapshot,
    start() {
      throw new Error('a step runs only in a cluster: replace it with machine.provide({ actors })');
    },
  };
  return logic as unknown as PromiseActorLogic<Output, Input>;
}

/** The workflow of the simulated service: a step, its compensation, a timer, and counted events. */
import { assign, setup } from 'xstate';
import { defineWorkflow, fromFunction } from '#actors/shared/workflows/definition.ts';
import { toWorkflowFunction } from '#actors/shared/workflows/workflow-function.ts';
import type { FunctionDefinition } from '#protocol/tasks/calls/function-definition.ts';
import type { CallInput, RunInput, RunOutput } from '../../records/call-records.ts';

const machine = setup({
  types: {
    context: {} as RunOutput & { input: RunInput },
    input: {} as RunInput,
    events: {} as { type: 'COUNT'; key: string } | { type: 'CANCEL' },
  },
  actors: { plain: fromFunction<CallInput, string>('plain') },
}).createMachine({
  id: 'order',
  initial: 'reserving',
  context: ({ input }) => ({ input, counted: [] }),
  output: ({ context: { input, ...output } }) => output,
  on: {
    COUNT: {
      actions: assign({ counted: ({ context, event }) => [...context.counted, event.key] }),
    },
  },
  states: {
    reserving: {
      invoke: {
        src: 'plain',
        input: ({ context }) => context.input.step,
        onDone: { target: 'awaiting', actions: assign({ ticket: ({ event }) => event.output }) },
        onError: 'releasing',
      },
      on: { CANCEL: 'releasing' },
      after: { 1000: 'releasing' },
    },
    awaiting: { on: { CANCEL: 'releasing' }, after: { 2000: 'done' } },
    releasing: {
      invoke: {
        src: 'plain',
        input: ({ context }) => context.input.compensation,
        onDone: 'done',
        onError: 'done',
      },
    },
    done: { type: 'final' },
  },
});

export const order = toWorkflowFunction(
  defineWorkflow(machine),
  () => undefined,
) as FunctionDefinition;

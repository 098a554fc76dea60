/** What the worker serves in `npm run bench -- interfaces`. */
import { defineFunction, defineWorkflow, fromFunction } from 'mesozoo/client';
import { setup } from 'xstate';

export const echo = defineFunction({ name: 'echo', run: (text: string) => text });

export const review = defineWorkflow(
  setup({
    types: { input: {} as string, context: {} as { text: string } },
    actors: { echo: fromFunction(echo) },
  }).createMachine({
    id: 'review',
    context: ({ input }) => ({ text: input }),
    output: ({ context }) => context.text,
    initial: 'awaiting',
    states: {
      awaiting: { on: { APPROVE: 'publishing' } },
      publishing: { invoke: { src: 'echo', input: ({ context }) => context.text, onDone: 'done' } },
      done: { type: 'final' },
    },
  }),
);

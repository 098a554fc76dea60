/** What our worker serves in `npm run bench -- workflows`. */
import { defineFunction, defineWorkflow, fromFunction } from 'mesozoo/client';
import { assign, setup } from 'xstate';

export const increment = defineFunction({ name: 'increment', run: (n: number) => n + 1 });

const counting = setup({
  types: { input: {} as number, context: {} as { n: number } },
  actors: { increment: fromFunction(increment) },
});

const incrementBefore = (target: string) =>
  counting.createStateConfig({
    invoke: {
      src: 'increment',
      input: ({ context }) => context.n,
      onDone: { target, actions: assign({ n: ({ event }) => event.output }) },
    },
  });

export const steps = defineWorkflow(
  counting.createMachine({
    id: 'steps',
    context: ({ input }) => ({ n: input }),
    output: ({ context }) => context.n,
    initial: 'first',
    states: {
      first: incrementBefore('second'),
      second: incrementBefore('third'),
      third: incrementBefore('fourth'),
      fourth: incrementBefore('fifth'),
      fifth: incrementBefore('done'),
      done: { type: 'final' },
    },
  }),
);

/** Waits until the time that is its input. */
export const waiting = defineWorkflow(
  setup({
    types: { input: {} as number, context: {} as { dueAtMs: number } },
    delays: { due: ({ context }) => context.dueAtMs - Date.now() },
  }).createMachine({
    id: 'waiting',
    context: ({ input }) => ({ dueAtMs: input }),
    initial: 'asleep',
    states: { asleep: { after: { due: 'done' } }, done: { type: 'final' } },
  }),
);

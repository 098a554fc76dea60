/** An order waits a day for a person's approval, and then tells the webhook its outcome. */
import { defineWorkflow, fromFunction } from 'mesozoo/client';
import { setup } from 'xstate';
import { notify } from './functions.ts';

const machine = setup({
  types: {
    input: {} as { id: string },
    context: {} as { id: string },
    events: {} as { type: 'APPROVE' },
  },
  actors: { notify: fromFunction(notify) },
  delays: { day: 86_400_000 },
}).createMachine({
  id: 'order',
  context: ({ input }) => input,
  initial: 'awaiting',
  states: {
    awaiting: { on: { APPROVE: 'confirming' }, after: { day: 'declining' } },
    confirming: {
      invoke: {
        src: 'notify',
        input: ({ context }) => ({ type: 'approved', id: context.id }),
        onDone: 'approved',
      },
    },
    declining: {
      invoke: {
        src: 'notify',
        input: ({ context }) => ({ type: 'expired', id: context.id }),
        onDone: 'expired',
      },
    },
    approved: { type: 'final' },
    expired: { type: 'final' },
  },
});

export const order = defineWorkflow(machine);

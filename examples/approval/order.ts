/** An order with an approval, a timeout and a compensation (docs/tutorials/workflow.md). */
import { defineWorkflow, fromFunction } from 'mesozoo/client';
import { assign, setup } from 'xstate';
import { charge, type Order, release, reserve } from './steps.ts';

const machine = setup({
  types: {
    input: {} as Order,
    context: {} as { order: Order; reservation?: string; isPaid: boolean },
    events: {} as { type: 'APPROVE' } | { type: 'REJECT' },
    output: {} as { isPaid: boolean },
  },
  actors: {
    reserve: fromFunction(reserve),
    charge: fromFunction(charge),
    release: fromFunction(release),
  },
  delays: { day: 86_400_000 },
}).createMachine({
  id: 'order',
  context: ({ input }) => ({ order: input, isPaid: false }),
  output: ({ context }) => ({ isPaid: context.isPaid }),
  initial: 'reserving',
  states: {
    reserving: {
      invoke: {
        src: 'reserve',
        input: ({ context }) => context.order,
        onDone: { target: 'awaiting', actions: assign(({ event }) => event.output) },
      },
    },
    awaiting: {
      on: { APPROVE: 'charging', REJECT: 'releasing' },
      after: { day: 'releasing' },
    },
    charging: {
      invoke: {
        src: 'charge',
        input: ({ context }) => context.order,
        onDone: { target: 'paid', actions: assign({ isPaid: true }) },
        onError: 'releasing',
      },
    },
    releasing: {
      invoke: { src: 'release', input: ({ context }) => context.reservation!, onDone: 'dropped' },
    },
    paid: { type: 'final' },
    dropped: { type: 'final' },
  },
});

export const order = defineWorkflow(machine);

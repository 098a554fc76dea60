/**
 * The delivery of one task to its custom executor. A task is delivered only after its start is
 * checkpointed, so it is never delivered twice after a crash.
 */
import { setup } from 'xstate';

export const deliveryMachine = setup({
  types: {
    events: {} as { type: 'CHECKPOINTED' } | { type: 'ADOPTED' } | { type: 'SENT' },
  },
}).createMachine({
  id: 'delivery',
  initial: 'checkpointing',
  states: {
    checkpointing: { on: { CHECKPOINTED: 'pending', ADOPTED: 'delivered' } },
    /** The task waits for the executor's subscription, and for the other tasks of its group. */
    pending: { on: { SENT: 'delivered' } },
    delivered: { type: 'final' },
  },
});

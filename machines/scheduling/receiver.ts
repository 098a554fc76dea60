/**
 * The leading master's requests to one URL, the webhook's or the heartbeat's
 * (docs/design/masters.md#alerts). One request is under way at a time, and a pause follows each, in
 * which changes accumulate.
 */
import { assign, setup } from 'xstate';

export const receiverMachine = setup({
  types: {
    context: {} as { failures: number },
    events: {} as
      | { type: 'REQUEST_SENT' }
      | { type: 'ACCEPTED' }
      | { type: 'FAILED' }
      | { type: 'URL_REMOVED' },
  },
  actions: {
    countFailure: assign({ failures: ({ context }) => Math.min(context.failures + 1, 5) }),
    resetFailures: assign({ failures: 0 }),
  },
  delays: {
    pause: 20_000,
    backoff: ({ context }) => 1_000 * 2 ** context.failures,
  },
}).createMachine({
  id: 'receiver',
  context: { failures: 0 },
  initial: 'idle',
  on: { URL_REMOVED: '.removed' },
  states: {
    idle: { on: { REQUEST_SENT: 'sending' } },
    sending: { on: { ACCEPTED: 'pausing', FAILED: 'backingOff' } },
    pausing: { entry: 'resetFailures', after: { pause: 'idle' } },
    backingOff: { entry: 'countFailure', after: { backoff: 'idle' } },
    removed: { type: 'final' },
  },
});

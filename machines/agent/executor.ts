/**
 * A custom executor as its agent speaks with it: a program of a framework that subscribes, is given tasks, and tells what
 * becomes of them. Its process is an attempt (attempt.ts), which also kills one that does not shut down in time.
 */
import { setup } from 'xstate';

export const executorMachine = setup({
  types: {
    events: {} as
      | { type: 'STARTED' }
      | { type: 'ADOPTED' }
      | { type: 'SUBSCRIBED' }
      | { type: 'DISCONNECTED' }
      | { type: 'SHUTDOWN_ASKED' }
      | { type: 'EXITED' },
  },
  actions: {
    failRegistration: () => undefined,
    failReregistration: () => undefined,
    sendShutdown: () => undefined,
    closeStream: () => undefined,
  },
  delays: { registrationTimeout: 60_000 },
}).createMachine({
  id: 'executor',
  initial: 'launching',
  on: { EXITED: '.terminated' },
  states: {
    /** A quick program subscribes before the agent has heard of its start. */
    launching: {
      on: {
        STARTED: 'registering',
        ADOPTED: 'disconnected',
        SUBSCRIBED: 'subscribed',
        SHUTDOWN_ASKED: 'shuttingDown',
      },
    },
    registering: {
      after: { registrationTimeout: { target: 'shuttingDown', actions: 'failRegistration' } },
      on: { SUBSCRIBED: 'subscribed', SHUTDOWN_ASKED: 'shuttingDown' },
    },
    subscribed: {
      on: {
        DISCONNECTED: 'disconnected',
        SHUTDOWN_ASKED: { target: 'shuttingDown', actions: 'sendShutdown' },
      },
    },
    /** Its tasks go on. */
    disconnected: {
      after: { registrationTimeout: { target: 'shuttingDown', actions: 'failReregistration' } },
      on: { SUBSCRIBED: 'subscribed', SHUTDOWN_ASKED: 'shuttingDown' },
    },
    shuttingDown: { on: { SUBSCRIBED: { actions: 'sendShutdown' } } },
    terminated: { type: 'final', entry: 'closeStream' },
  },
});

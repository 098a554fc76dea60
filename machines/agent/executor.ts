/**
 * The lifecycle of a custom executor as its agent sees it: a framework's program that subscribes,
 * receives tasks and reports their status. Its process is an attempt (attempt.ts), whose chart
 * kills it if it does not shut down in time.
 */
import { setup } from 'xstate';

export const executorMachine = setup({
  types: {
    events: {} as
      | { type: 'STARTED' }
      | { type: 'ADOPTED' }
      | { type: 'SUBSCRIBED' }
      | { type: 'DISCONNECTED' }
      | { type: 'SHUTDOWN_REQUESTED' }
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
    /** A fast executor may subscribe before the agent learns that its process has started. */
    launching: {
      on: {
        STARTED: 'registering',
        ADOPTED: 'disconnected',
        SUBSCRIBED: 'subscribed',
        SHUTDOWN_REQUESTED: 'shuttingDown',
      },
    },
    registering: {
      after: { registrationTimeout: { target: 'shuttingDown', actions: 'failRegistration' } },
      on: { SUBSCRIBED: 'subscribed', SHUTDOWN_REQUESTED: 'shuttingDown' },
    },
    subscribed: {
      on: {
        DISCONNECTED: 'disconnected',
        SHUTDOWN_REQUESTED: { target: 'shuttingDown', actions: 'sendShutdown' },
      },
    },
    /** The executor's tasks keep running. */
    disconnected: {
      after: { registrationTimeout: { target: 'shuttingDown', actions: 'failReregistration' } },
      on: { SUBSCRIBED: 'subscribed', SHUTDOWN_REQUESTED: 'shuttingDown' },
    },
    shuttingDown: { on: { SUBSCRIBED: { actions: 'sendShutdown' } } },
    terminated: { type: 'final', entry: 'closeStream' },
  },
});

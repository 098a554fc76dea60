/**
 * The lifecycle of a service, from its first `apply` to its removal. The leading master runs this
 * statechart, and the tree stores its state.
 */
import { setup } from 'xstate';

const ended = { ALL_COMPLETED: 'completed', ALL_ENDED: 'failed' } as const;

export const serviceMachine = setup({
  types: {
    events: {} as
      | { type: 'DEPLOYMENT_STARTED' }
      | { type: 'ALL_READY' }
      | { type: 'INSTANCE_MISSING' }
      | { type: 'CRASH_LOOP_DETECTED' }
      | { type: 'ALL_COMPLETED' }
      | { type: 'ALL_ENDED' }
      | { type: 'STOP_REQUESTED' }
      | { type: 'REMOVE_REQUESTED' }
      | { type: 'ALL_STOPPED' },
  },
}).createMachine({
  id: 'service',
  initial: 'active',
  states: {
    active: {
      initial: 'deploying',
      on: {
        DEPLOYMENT_STARTED: '.deploying',
        STOP_REQUESTED: 'stopping',
        REMOVE_REQUESTED: 'removing',
      },
      states: {
        deploying: {
          on: {
            ALL_READY: 'healthy',
            INSTANCE_MISSING: 'degraded',
            CRASH_LOOP_DETECTED: 'crashLoop',
            ...ended,
          },
        },
        healthy: {
          on: { INSTANCE_MISSING: 'degraded', CRASH_LOOP_DETECTED: 'crashLoop', ...ended },
        },
        degraded: { on: { ALL_READY: 'healthy', CRASH_LOOP_DETECTED: 'crashLoop', ...ended } },
        crashLoop: { on: { ALL_READY: 'healthy', INSTANCE_MISSING: 'degraded', ...ended } },
        /** With `count: per-agent`, a new agent adds an instance to these two. */
        completed: { on: { INSTANCE_MISSING: 'degraded' } },
        failed: { on: { INSTANCE_MISSING: 'degraded' } },
      },
    },
    stopping: {
      on: { ALL_STOPPED: 'stopped', DEPLOYMENT_STARTED: 'active', REMOVE_REQUESTED: 'removing' },
    },
    stopped: { on: { DEPLOYMENT_STARTED: 'active', REMOVE_REQUESTED: 'removing' } },
    removing: { on: { ALL_STOPPED: 'removed' } },
    removed: { type: 'final' },
  },
});

/**
 * A launched task as the leading master sees it, from its placement until the framework
 * acknowledges the terminal status. This is Mesos' notion of a task. Retrying with another launch
 * is up to the framework; the bundled framework does so in machines/scheduling/task.ts.
 */
import { assign, setup } from 'xstate';

export const launchMachine = setup({
  types: {
    context: {} as { killRequested: boolean },
    events: {} as
      | { type: 'KILL_REQUESTED' }
      | { type: 'ATTEMPT_STAGING' }
      | { type: 'ATTEMPT_STARTING' }
      | { type: 'ATTEMPT_RUNNING' }
      | { type: 'ATTEMPT_FINISHED' }
      | { type: 'ATTEMPT_FAILED' }
      | { type: 'ATTEMPT_KILLED' }
      | { type: 'ATTEMPT_LOST' }
      | { type: 'AGENT_UNREACHABLE' }
      | { type: 'END_ACKNOWLEDGED' },
  },
  actions: {
    setKillRequested: assign({ killRequested: true }),
    sendKill: () => undefined,
    /** Releases the launch's resources. */
    freeResources: () => undefined,
    /** Deletes the launch's record. */
    forget: () => undefined,
  },
  guards: { killWasRequested: ({ context }) => context.killRequested },
}).createMachine({
  id: 'launch',
  context: { killRequested: false },
  initial: 'active',
  states: {
    active: {
      initial: 'staging',
      exit: 'freeResources',
      on: {
        ATTEMPT_FINISHED: 'ended.finished',
        ATTEMPT_FAILED: 'ended.failed',
        ATTEMPT_KILLED: 'ended.killed',
        ATTEMPT_LOST: 'ended.lost',
      },
      states: {
        staging: {
          tags: 'TASK_STAGING',
          on: {
            ATTEMPT_STARTING: 'starting',
            ATTEMPT_RUNNING: 'running',
            KILL_REQUESTED: { target: 'killing', actions: 'setKillRequested' },
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        starting: {
          tags: 'TASK_STARTING',
          on: {
            ATTEMPT_RUNNING: 'running',
            KILL_REQUESTED: { target: 'killing', actions: 'setKillRequested' },
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        running: {
          tags: 'TASK_RUNNING',
          on: {
            KILL_REQUESTED: { target: 'killing', actions: 'setKillRequested' },
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        killing: {
          tags: 'TASK_KILLING',
          entry: 'sendKill',
          on: { AGENT_UNREACHABLE: 'unreachable' },
        },
        /**
         * The agent has missed its pings, and the task may still run, so it keeps its resources. A
         * kill cannot be delivered, so we record it. When the agent is back and reports the task's
         * state, the kill is sent.
         */
        unreachable: {
          tags: 'TASK_UNREACHABLE',
          on: {
            KILL_REQUESTED: { actions: 'setKillRequested' },
            ATTEMPT_STAGING: [
              { guard: 'killWasRequested', target: 'killing' },
              { target: 'staging' },
            ],
            ATTEMPT_STARTING: [
              { guard: 'killWasRequested', target: 'killing' },
              { target: 'starting' },
            ],
            ATTEMPT_RUNNING: [
              { guard: 'killWasRequested', target: 'killing' },
              { target: 'running' },
            ],
          },
        },
      },
    },
    /** The resources are released, but the framework has not acknowledged the terminal status. */
    ended: {
      initial: 'lost',
      on: { END_ACKNOWLEDGED: 'forgotten' },
      states: {
        finished: { tags: 'TASK_FINISHED' },
        failed: { tags: 'TASK_FAILED' },
        killed: { tags: 'TASK_KILLED' },
        lost: { tags: 'TASK_LOST' },
      },
    },
    forgotten: { type: 'final', entry: 'forget' },
  },
});

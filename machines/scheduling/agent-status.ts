/**
 * An agent as the leading master sees it: registration, draining, loss of contact and removal. Only an `active` agent
 * is offered to frameworks. The agent's own view is machines/agent/agent.ts.
 *
 * The chart has no timers, so that all agents can share its snapshots (actors/core/shared-chart.ts). The master's
 * liveness monitor turns timeouts into events.
 */
import { assign, setup } from 'xstate';

export interface AgentStatusContext {
  /** An operator has drained the agent. Persisted: it outlasts registrations and leaders. */
  readonly isDrained: boolean;
  /** The agent has announced its shutdown and rejects launches. */
  readonly isStopping: boolean;
  /** The agent has left its tasks running and will be back, so it gets a longer removal timeout. Persisted. */
  readonly isRestarting: boolean;
  /** Contact was lost with many agents at once, which suggests a network partition. Their removal is rate-limited. */
  readonly isInMassFailure: boolean;
}

export const agentStatusMachine = setup({
  types: {
    context: {} as AgentStatusContext,
    events: {} as
      | { type: 'REGISTERED' }
      | { type: 'EPOCH_ACCEPTED' }
      | { type: 'DRAINED' }
      | { type: 'UNDRAINED' }
      | { type: 'STOP_ANNOUNCED' }
      | { type: 'RESTART_ANNOUNCED' }
      | { type: 'CONTACT_LOST' }
      | { type: 'MASS_FAILURE_DETECTED' }
      | { type: 'REMOVAL_DUE' }
      /** The agent has exited, and has no tasks. */
      | { type: 'LEFT' }
      /** No task waits for the overdue agent any more, or its host is down for maintenance. */
      | { type: 'REMOVED' }
      /** An operator has declared that the agent will never return. */
      | { type: 'MARKED_GONE' },
  },
  actions: {
    setDrained: assign({ isDrained: true }),
    clearDrained: assign({ isDrained: false }),
    setStopping: assign({ isStopping: true }),
    setRestarting: assign({ isStopping: true, isRestarting: true }),
    setMassFailure: assign({ isInMassFailure: true }),
    resetFlags: assign({ isStopping: false, isRestarting: false, isInMassFailure: false }),
    /** Persists `isRestarting` for the next leader. */
    saveRestart: () => undefined,
    clearRestart: () => undefined,
    /** Deletes the agent from the registry. */
    unregister: () => undefined,
  },
  guards: {
    isDrained: ({ context }) => context.isDrained,
    isStopping: ({ context }) => context.isStopping,
  },
}).createMachine({
  id: 'agent-status',
  context: { isDrained: false, isStopping: false, isRestarting: false, isInMassFailure: false },
  initial: 'disconnected',
  on: {
    REGISTERED: { target: '.connected.registering', actions: ['resetFlags', 'clearRestart'] },
    REMOVED: '.removed',
    MARKED_GONE: '.gone',
  },
  states: {
    disconnected: {
      initial: 'awaited',
      on: {
        DRAINED: { actions: 'setDrained' },
        UNDRAINED: { actions: 'clearDrained' },
        MASS_FAILURE_DETECTED: { actions: 'setMassFailure' },
      },
      states: {
        /** Known from recovered launches, but not yet registered with this leader. */
        awaited: { tags: 'awaited', on: { REMOVAL_DUE: 'overdue' } },
        unreachable: { tags: 'unreachable', on: { REMOVAL_DUE: 'overdue' } },
        /** Only batch tasks still wait for it. To services and external frameworks it is removed. */
        overdue: { tags: 'unreachable' },
      },
    },
    connected: {
      initial: 'registering',
      on: {
        STOP_ANNOUNCED: { target: '.stopping', actions: 'setStopping' },
        RESTART_ANNOUNCED: { target: '.stopping', actions: ['setRestarting', 'saveRestart'] },
        DRAINED: { actions: 'setDrained' },
        UNDRAINED: { actions: 'clearDrained' },
        CONTACT_LOST: 'disconnected.unreachable',
        LEFT: 'left',
      },
      states: {
        /** The agent has not yet confirmed that it has stored the leader's epoch, which fences older leaders. */
        registering: {
          tags: 'registering',
          on: {
            // A drain or a shutdown that we have learned of meanwhile takes effect only now.
            EPOCH_ACCEPTED: [
              { guard: 'isStopping', target: 'stopping' },
              { guard: 'isDrained', target: 'draining' },
              { target: 'active' },
            ],
            STOP_ANNOUNCED: { actions: 'setStopping' },
            RESTART_ANNOUNCED: { actions: ['setRestarting', 'saveRestart'] },
          },
        },
        active: { tags: 'active', on: { DRAINED: { target: 'draining', actions: 'setDrained' } } },
        /** Drained by an operator: it gets only tasks that end before the deadline, if there is one. */
        draining: {
          tags: 'active',
          on: { UNDRAINED: { target: 'active', actions: 'clearDrained' } },
        },
        /** Shutting down: it gets no new tasks, but its status updates are still processed. */
        stopping: { tags: 'active' },
      },
    },
    left: { type: 'final', entry: ['unregister', 'clearRestart'] },
    removed: { type: 'final', entry: ['unregister', 'clearRestart'] },
    gone: { type: 'final', entry: ['unregister', 'clearRestart'] },
  },
});

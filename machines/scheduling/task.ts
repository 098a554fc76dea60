/**
 * The lifecycle of a task, from submission to a final state: Mesos' task states, preceded by
 * blocked and queued.
 *
 * The `tasks` framework runs this statechart in the leading master. The tree stores its snapshot:
 * the leaf state and a minimal context for the guards. Every task starts as blocked, and is queued
 * in the same turn if it has no unresolved dependencies. A failed dependency ends the task in
 * `error`, because a retry could not help.
 *
 * An attempt is one run of the task on an agent. A launch uses up one of `attemptsLeft`.
 */
import { assign, setup } from 'xstate';

/** Queues the task again without a delay, and without counting the attempt that has just ended. */
const requeue = [
  { guard: 'isHeld', target: '#task.waiting.held', actions: 'refundAttempt' },
  { target: '#task.waiting.queued', actions: 'refundAttempt' },
] as const;

export const taskMachine = setup({
  types: {
    context: {} as { attemptsLeft: number; killRequested: boolean; held: boolean },
    input: {} as { attempts: number },
    events: {} as
      | { type: 'DEPENDENCIES_FINISHED' }
      | { type: 'DEPENDENCY_FAILED' }
      /** A user has replaced the `dependsOn` of a waiting task. */
      | { type: 'DEPENDENCIES_CHANGED' }
      /** No dependency blocks the task, but its begin time is in the future. */
      | { type: 'POSTPONED' }
      | { type: 'BEGIN_REACHED' }
      | { type: 'LAUNCHED' }
      | { type: 'RETRY_DUE' }
      | { type: 'KILL_REQUESTED' }
      | { type: 'REQUEUE_REQUESTED' }
      | { type: 'HELD' }
      | { type: 'RELEASED' }
      | { type: 'ATTEMPT_STAGING' }
      | { type: 'ATTEMPT_STARTING' }
      | { type: 'ATTEMPT_RUNNING' }
      | { type: 'ATTEMPT_FINISHED' }
      | { type: 'ATTEMPT_FAILED' }
      /** A retry is ruled out, for example by the process's exit code. */
      | { type: 'ATTEMPT_FAILED_PERMANENTLY' }
      | { type: 'ATTEMPT_KILLED' }
      | { type: 'ATTEMPT_LOST' }
      | { type: 'ATTEMPT_REFUSED' }
      | { type: 'ATTEMPT_DRAINED' }
      /** An attempt that was given up with its agent has succeeded, and no later one has started. */
      | { type: 'LOST_ATTEMPT_FINISHED' }
      /** The run of a workflow has ended a transition, in whatever way. */
      | { type: 'ATTEMPT_YIELDED' }
      /** An idle run has an event, a timer that is due, or a step that has ended. */
      | { type: 'TRIGGERED' }
      /** The machine of a run has reached its final state, and all its steps have ended. */
      | { type: 'RUN_FINISHED' }
      | { type: 'AGENT_LOST' }
      | { type: 'AGENT_UNREACHABLE' },
  },
  actions: {
    /** Requests resources for the task. */
    enqueue: () => undefined,
    /** Withdraws the resource request. */
    dequeue: () => undefined,
    scheduleRetry: () => undefined,
    cancelRetry: () => undefined,
    useAttempt: assign({ attemptsLeft: ({ context }) => context.attemptsLeft - 1 }),
    /** The attempt never ran, or was ended through no fault of the task, so it does not count. */
    refundAttempt: assign({ attemptsLeft: ({ context }) => context.attemptsLeft + 1 }),
    recordKill: assign({ killRequested: true }),
    recordHold: assign({ held: true }),
    recordRelease: assign({ held: false }),
    killAttempt: () => undefined,
    /** Accounts for the release of the attempt's resources. */
    freeResources: () => undefined,
    /** Notifies dependents and waiting clients of the final state. */
    completeTask: () => undefined,
  },
  guards: {
    mayRetry: ({ context }) => context.attemptsLeft > 0 && !context.killRequested,
    killWasRequested: ({ context }) => context.killRequested,
    killWasNotRequested: ({ context }) => !context.killRequested,
    isHeld: ({ context }) => context.held,
  },
}).createMachine({
  id: 'task',
  // A visualizer passes no input.
  context: ({ input = { attempts: 2 } }) => ({
    attemptsLeft: input.attempts,
    killRequested: false,
    held: false,
  }),
  initial: 'waiting',
  states: {
    waiting: {
      initial: 'blocked',
      on: {
        KILL_REQUESTED: '#task.killed',
        POSTPONED: '.scheduled',
        DEPENDENCIES_CHANGED: '.blocked',
        LOST_ATTEMPT_FINISHED: '#task.finished',
      },
      states: {
        blocked: {
          tags: 'TASK_BLOCKED',
          on: {
            DEPENDENCIES_FINISHED: [{ guard: 'isHeld', target: 'held' }, { target: 'queued' }],
            DEPENDENCY_FAILED: '#task.error',
            HELD: { actions: 'recordHold' },
            RELEASED: { actions: 'recordRelease' },
          },
        },
        /** The task waits for its begin time. */
        scheduled: {
          tags: 'TASK_BLOCKED',
          on: {
            BEGIN_REACHED: [{ guard: 'isHeld', target: 'held' }, { target: 'queued' }],
            HELD: { actions: 'recordHold' },
            RELEASED: { actions: 'recordRelease' },
          },
        },
        /** A user has put the task on hold. */
        held: {
          tags: 'TASK_BLOCKED',
          on: { RELEASED: { target: 'queued', actions: 'recordRelease' } },
        },
        queued: {
          tags: 'TASK_QUEUED',
          entry: 'enqueue',
          exit: 'dequeue',
          on: {
            LAUNCHED: { target: '#task.active.staging', actions: 'useAttempt' },
            HELD: { target: 'held', actions: 'recordHold' },
          },
        },
        /** The run of a workflow waits between two transitions, each of which is an attempt. */
        idle: {
          tags: 'TASK_BLOCKED',
          on: {
            TRIGGERED: [{ guard: 'isHeld', target: 'held' }, { target: 'queued' }],
            RUN_FINISHED: '#task.finished',
            HELD: { actions: 'recordHold' },
            RELEASED: { actions: 'recordRelease' },
          },
        },
        /** An attempt has ended without success, and the task waits for its retry delay. */
        retrying: {
          tags: 'TASK_QUEUED',
          entry: 'scheduleRetry',
          exit: 'cancelRetry',
          on: {
            RETRY_DUE: [{ guard: 'isHeld', target: 'held' }, { target: 'queued' }],
            HELD: { actions: 'recordHold' },
            RELEASED: { actions: 'recordRelease' },
          },
        },
      },
    },
    active: {
      initial: 'staging',
      exit: 'freeResources',
      on: {
        ATTEMPT_FINISHED: 'finished',
        ATTEMPT_FAILED: [{ guard: 'mayRetry', target: 'waiting.retrying' }, { target: 'failed' }],
        ATTEMPT_FAILED_PERMANENTLY: 'failed',
        ATTEMPT_YIELDED: { target: 'waiting.idle', actions: 'refundAttempt' },
        ATTEMPT_KILLED: [{ guard: 'mayRetry', target: 'waiting.retrying' }, { target: 'killed' }],
        ATTEMPT_LOST: [{ guard: 'mayRetry', target: 'waiting.retrying' }, { target: 'lost' }],
        // The agent has rejected the launch, for example because it is stopping. Nothing has run,
        // so the attempt does not count.
        ATTEMPT_REFUSED: [
          { guard: 'killWasRequested', target: 'killed' },
          { target: 'waiting.retrying', actions: 'refundAttempt' },
        ],
        // The attempt was lost with its host, or killed by a drain or a preemption. The task is not
        // to blame, so it runs again, unless its user has asked for a kill.
        AGENT_LOST: [{ guard: 'killWasRequested', target: 'lost' }, ...requeue],
        ATTEMPT_DRAINED: [{ guard: 'killWasRequested', target: 'killed' }, ...requeue],
      },
      states: {
        staging: {
          tags: 'TASK_STAGING',
          on: {
            ATTEMPT_STARTING: 'starting',
            ATTEMPT_RUNNING: 'running',
            KILL_REQUESTED: { target: 'killing', actions: 'recordKill' },
            REQUEUE_REQUESTED: 'requeueing',
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        starting: {
          tags: 'TASK_STARTING',
          on: {
            ATTEMPT_RUNNING: 'running',
            KILL_REQUESTED: { target: 'killing', actions: 'recordKill' },
            REQUEUE_REQUESTED: 'requeueing',
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        running: {
          tags: 'TASK_RUNNING',
          on: {
            KILL_REQUESTED: { target: 'killing', actions: 'recordKill' },
            REQUEUE_REQUESTED: 'requeueing',
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        killing: {
          tags: 'TASK_KILLING',
          entry: 'killAttempt',
          on: { AGENT_UNREACHABLE: 'unreachable' },
        },
        /** The attempt is being killed. Whatever its result, the task is queued again, or held. */
        requeueing: {
          tags: 'TASK_KILLING',
          entry: 'killAttempt',
          on: {
            KILL_REQUESTED: { target: 'killing', actions: 'recordKill' },
            HELD: { actions: 'recordHold' },
            RELEASED: { actions: 'recordRelease' },
            ATTEMPT_FINISHED: requeue,
            ATTEMPT_FAILED: requeue,
            ATTEMPT_FAILED_PERMANENTLY: requeue,
            ATTEMPT_KILLED: requeue,
            ATTEMPT_LOST: requeue,
          },
        },
        /**
         * The agent has missed its pings, and the attempt may still run. A kill cannot be
         * delivered, so we record it. When the agent is back and reports the attempt's state, the
         * kill is sent.
         */
        unreachable: {
          tags: 'TASK_UNREACHABLE',
          on: {
            KILL_REQUESTED: { actions: 'recordKill' },
            REQUEUE_REQUESTED: { guard: 'killWasNotRequested', target: 'requeueing' },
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
    finished: { type: 'final', tags: 'TASK_FINISHED', entry: 'completeTask' },
    failed: { type: 'final', tags: 'TASK_FAILED', entry: 'completeTask' },
    killed: { type: 'final', tags: 'TASK_KILLED', entry: 'completeTask' },
    error: { type: 'final', tags: 'TASK_ERROR', entry: 'completeTask' },
    lost: { type: 'final', tags: 'TASK_LOST', entry: 'completeTask' },
  },
});

/**
 * A task, from its request to its one final state: Mesos' states, with blocked and queued before staging.
 *
 * The framework of the task requests runs it, beside the leading master. The tree holds its snapshot: the innermost state's name and the context, which is kept
 * as small as the guards need. A task begins blocked; one without open dependencies is queued in the same turn.
 * A dependency that did not finish ends the task in `error`, because nothing that this task could try would help.
 */
import { assign, setup } from 'xstate';

export const taskMachine = setup({
  types: {
    context: {} as { attemptsLeft: number; killRequested: boolean; held: boolean },
    input: {} as { attempts: number },
    events: {} as
      | { type: 'DEPENDENCIES_FINISHED' }
      | { type: 'DEPENDENCY_FAILED' }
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
      | { type: 'ATTEMPT_KILLED' }
      | { type: 'ATTEMPT_LOST' }
      | { type: 'ATTEMPT_REFUSED' }
      | { type: 'ATTEMPT_DRAINED' }
      | { type: 'AGENT_LOST' }
      | { type: 'AGENT_UNREACHABLE' },
  },
  actions: {
    /** Asks for its resources. */
    joinLine: () => undefined,
    /** Asks no more. */
    leaveLine: () => undefined,
    scheduleRetry: () => undefined,
    cancelRetry: () => undefined,
    useAttempt: assign({ attemptsLeft: ({ context }) => context.attemptsLeft - 1 }),
    /** It never ran, or was ended for no fault of its own. */
    giveAttemptBack: assign({ attemptsLeft: ({ context }) => context.attemptsLeft + 1 }),
    /** Launches its attempt out of the offer. */
    orderLaunch: () => undefined,
    noteKill: assign({ killRequested: true }),
    noteHold: assign({ held: true }),
    noteRelease: assign({ held: false }),
    orderKill: () => undefined,
    /** Its attempt holds nothing any more. */
    freeResources: () => undefined,
    /** The final state: dependents are told. */
    concludeTask: () => undefined,
  },
  guards: {
    mayRetry: ({ context }) => context.attemptsLeft > 0 && !context.killRequested,
    killWasRequested: ({ context }) => context.killRequested,
    isHeld: ({ context }) => context.held,
  },
}).createMachine({
  id: 'task',
  context: ({ input }) => ({ attemptsLeft: input.attempts, killRequested: false, held: false }),
  initial: 'waiting',
  states: {
    waiting: {
      initial: 'blocked',
      on: { KILL_REQUESTED: '#task.killed', POSTPONED: '.scheduled' },
      states: {
        blocked: {
          tags: 'TASK_BLOCKED',
          on: {
            DEPENDENCIES_FINISHED: [{ guard: 'isHeld', target: 'held' }, { target: 'queued' }],
            DEPENDENCY_FAILED: '#task.error',
            HELD: { actions: 'noteHold' },
            RELEASED: { actions: 'noteRelease' },
          },
        },
        /** It is not to begin before a certain time. */
        scheduled: {
          tags: 'TASK_BLOCKED',
          on: {
            BEGIN_REACHED: [{ guard: 'isHeld', target: 'held' }, { target: 'queued' }],
            HELD: { actions: 'noteHold' },
            RELEASED: { actions: 'noteRelease' },
          },
        },
        /** Somebody wants it to wait. */
        held: {
          tags: 'TASK_BLOCKED',
          on: { RELEASED: { target: 'queued', actions: 'noteRelease' } },
        },
        queued: {
          tags: 'TASK_QUEUED',
          entry: 'joinLine',
          exit: 'leaveLine',
          on: {
            LAUNCHED: { target: '#task.active.staging', actions: ['useAttempt', 'orderLaunch'] },
            HELD: { target: 'held', actions: 'noteHold' },
          },
        },
        retrying: {
          tags: 'TASK_QUEUED',
          entry: 'scheduleRetry',
          exit: 'cancelRetry',
          on: {
            RETRY_DUE: [{ guard: 'isHeld', target: 'held' }, { target: 'queued' }],
            HELD: { actions: 'noteHold' },
            RELEASED: { actions: 'noteRelease' },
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
        ATTEMPT_KILLED: [{ guard: 'mayRetry', target: 'waiting.retrying' }, { target: 'killed' }],
        ATTEMPT_LOST: [{ guard: 'mayRetry', target: 'waiting.retrying' }, { target: 'lost' }],
        ATTEMPT_REFUSED: [
          { guard: 'killWasRequested', target: 'killed' },
          { target: 'waiting.retrying', actions: 'giveAttemptBack' },
        ],
        AGENT_LOST: [
          { guard: 'killWasRequested', target: 'lost' },
          { target: 'waiting.queued', actions: 'giveAttemptBack' },
        ],
        ATTEMPT_DRAINED: [
          { guard: 'killWasRequested', target: 'killed' },
          { target: 'waiting.queued', actions: 'giveAttemptBack' },
        ],
      },
      states: {
        staging: {
          tags: 'TASK_STAGING',
          on: {
            ATTEMPT_STARTING: 'starting',
            ATTEMPT_RUNNING: 'running',
            KILL_REQUESTED: { target: 'killing', actions: 'noteKill' },
            REQUEUE_REQUESTED: 'requeueing',
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        starting: {
          tags: 'TASK_STARTING',
          on: {
            ATTEMPT_RUNNING: 'running',
            KILL_REQUESTED: { target: 'killing', actions: 'noteKill' },
            REQUEUE_REQUESTED: 'requeueing',
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        running: {
          tags: 'TASK_RUNNING',
          on: {
            KILL_REQUESTED: { target: 'killing', actions: 'noteKill' },
            REQUEUE_REQUESTED: 'requeueing',
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        killing: {
          tags: 'TASK_KILLING',
          entry: 'orderKill',
          on: { AGENT_UNREACHABLE: 'unreachable' },
        },
        /** Its attempt is being ended; however that goes, the task waits again. */
        requeueing: {
          tags: 'TASK_KILLING',
          entry: 'orderKill',
          on: {
            KILL_REQUESTED: { target: 'killing', actions: 'noteKill' },
            ATTEMPT_FINISHED: { target: '#task.waiting.queued', actions: 'giveAttemptBack' },
            ATTEMPT_FAILED: { target: '#task.waiting.queued', actions: 'giveAttemptBack' },
            ATTEMPT_KILLED: { target: '#task.waiting.queued', actions: 'giveAttemptBack' },
            ATTEMPT_LOST: { target: '#task.waiting.queued', actions: 'giveAttemptBack' },
          },
        },
        unreachable: {
          tags: 'TASK_UNREACHABLE',
          on: {
            KILL_REQUESTED: { actions: 'noteKill' },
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
    finished: { type: 'final', tags: 'TASK_FINISHED', entry: 'concludeTask' },
    failed: { type: 'final', tags: 'TASK_FAILED', entry: 'concludeTask' },
    killed: { type: 'final', tags: 'TASK_KILLED', entry: 'concludeTask' },
    error: { type: 'final', tags: 'TASK_ERROR', entry: 'concludeTask' },
    lost: { type: 'final', tags: 'TASK_LOST', entry: 'concludeTask' },
  },
});

/**
 * The lifecycle of one instance of a service. An instance has one index, and runs one task at a
 * time: a restart submits a new one. The leading master runs this statechart, and the tree stores it.
 *
 * Discovery is the list of instances to which the proxies and DNS send clients. A task that ends by
 * its own fault (`CRASHED`) is restarted after a backoff. One that was killed, preempted or lost
 * (`TASK_ENDED`) is restarted at once. `RETIRED` means that the instance is replaced or not needed.
 */
import { assign, setup } from 'xstate';

export interface InstanceContext {
  /** Consecutive crashes, which determine the backoff. */
  readonly crashes: number;
}

export const CRASH_LOOP_THRESHOLD = 3;
/** The backoff stops growing here, which also keeps the number of distinct snapshots small. */
const CRASHES_MAX = 8;

const crashed = [
  { guard: 'isCrashLoop', target: '#instance.waiting.crashLoop', actions: 'countCrash' },
  { target: '#instance.waiting.backoff', actions: 'countCrash' },
] as const;
const ended = { CRASHED: 'stopped', TASK_ENDED: 'stopped' } as const;

export const instanceMachine = setup({
  types: {
    context: {} as InstanceContext,
    events: {} as
      | { type: 'SUBMITTED' }
      | { type: 'CHECKS_PASSED' }
      | { type: 'CHECKS_FAILED' }
      | { type: 'MIN_READY_ELAPSED' }
      | { type: 'STABILIZED' }
      | { type: 'AGENT_UNREACHABLE' }
      | { type: 'CRASHED' }
      /** The program has exited with 0, and the service's `restart` is not `always`. */
      | { type: 'COMPLETED' }
      /** The program has failed, and the service's `restart` allows no further try. */
      | { type: 'FAILED' }
      | { type: 'TASK_ENDED' }
      | { type: 'BACKOFF_ELAPSED' }
      | { type: 'RETIRED' }
      | { type: 'DRAINED' },
  },
  actions: {
    countCrash: assign({ crashes: ({ context }) => Math.min(CRASHES_MAX, context.crashes + 1) }),
    resetCrashes: assign({ crashes: 0 }),
  },
  guards: { isCrashLoop: ({ context }) => context.crashes + 1 >= CRASH_LOOP_THRESHOLD },
}).createMachine({
  id: 'instance',
  context: { crashes: 0 },
  initial: 'waiting',
  states: {
    /** The instance has no task. */
    waiting: {
      initial: 'pending',
      on: { RETIRED: 'stopped' },
      states: {
        // `CRASHED` without a task means that the submission was rejected.
        pending: { on: { SUBMITTED: '#instance.active', CRASHED: crashed } },
        backoff: { on: { BACKOFF_ELAPSED: 'pending' } },
        crashLoop: { on: { BACKOFF_ELAPSED: 'pending' } },
        /** In these two, the instance is not restarted, and only keeps others from its index. */
        completed: { entry: 'resetCrashes' },
        failed: { entry: 'resetCrashes' },
      },
    },
    active: {
      initial: 'starting',
      on: {
        CRASHED: crashed,
        COMPLETED: 'waiting.completed',
        FAILED: 'waiting.failed',
        TASK_ENDED: 'waiting',
        RETIRED: 'draining',
      },
      states: {
        /** The task has never been in discovery, so it has no connections to drain. */
        starting: { on: { CHECKS_PASSED: 'ready', RETIRED: '#instance.stopping' } },
        /** In discovery, but it may not replace another instance yet. */
        ready: {
          on: {
            MIN_READY_ELAPSED: 'available',
            CHECKS_FAILED: 'unready',
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        /** In discovery, and counted toward the service's minimum. */
        available: {
          on: {
            // The task has been available for so long that earlier crashes no longer count.
            STABILIZED: { actions: 'resetCrashes' },
            CHECKS_FAILED: 'unready',
            AGENT_UNREACHABLE: 'unreachable',
          },
        },
        unready: { on: { CHECKS_PASSED: 'ready' } },
        /** The task was ready when its agent last reported. */
        unreachable: { on: { CHECKS_PASSED: 'ready', CHECKS_FAILED: 'unready' } },
      },
    },
    /** Out of discovery, while the open connections finish. */
    draining: { on: { DRAINED: 'stopping', ...ended } },
    /** The task is being killed. */
    stopping: { on: ended },
    stopped: { type: 'final' },
  },
});

/**
 * The lifecycle of one attempt on its agent, from the checkpoint of the launch to the
 * acknowledgement of the terminal status update. After a restart the agent resumes in the state
 * that its journal implies. No state's name is stored.
 *
 * A transition costs tens of microseconds, and an agent may run hundreds of tasks a second. So an
 * attempt is told of a wait, or of its finalization, only if it really has to wait: most go from
 * `waiting.forCheckpoint` straight to `launching`, and from `running` straight to `ended`.
 */
import { assign, setup } from 'xstate';

export interface AttemptContext {
  readonly attemptId: string;
  /** The grace period between SIGTERM and SIGKILL, from the kill request. */
  readonly graceMs: number;
  /** The master has given the attempt up and expects no more updates. */
  readonly abandoned: boolean;
}

export type AttemptEvent =
  /** These five say why a checkpointed attempt cannot launch yet: see the states of `waiting`. */
  | { readonly type: 'QUEUED_IN_SERIES' }
  | { readonly type: 'LAUNCH_SLOTS_TAKEN' }
  | { readonly type: 'HOST_READING_DUE' }
  | { readonly type: 'REGISTRATION_DUE' }
  | { readonly type: 'GROUP_INCOMPLETE' }
  /** The launch is durable in the journal, and nothing else holds it back. */
  | { readonly type: 'LAUNCH_ALLOWED' }
  /** The attempt will not run here: it does not fit, is invalid, or is unknown. */
  | { readonly type: 'REFUSED' }
  /** The launch has begun to fetch its source, or to wait for its install. */
  | { readonly type: 'STEP_BEGUN' }
  | { readonly type: 'STARTED' }
  | { readonly type: 'LAUNCH_FAILED' }
  /** The master, the task's deadline or the agent's shutdown requests a kill. */
  | { readonly type: 'KILL_REQUESTED'; readonly graceMs: number }
  /** Like KILL_REQUESTED, but no further status update is sent. */
  | { readonly type: 'ABANDONED'; readonly graceMs: number }
  /** The process has exited, and its terminal status is known. */
  | { readonly type: 'EXITED' }
  /** The process has exited, but its terminal status depends on work that has only begun. */
  | { readonly type: 'FINALIZATION_BEGUN' }
  | { readonly type: 'FINALIZED' }
  /** The master has committed the terminal update. */
  | { readonly type: 'ACKNOWLEDGED' };

export const attemptMachine = setup({
  types: {
    context: {} as AttemptContext,
    events: {} as AttemptEvent,
    input: {} as { attemptId: string; graceMs: number },
  },
  actions: {
    launch: () => undefined,
    reportStarting: () => undefined,
    reportStep: () => undefined,
    reportRunning: () => undefined,
    reportKilling: () => undefined,
    reportEnd: () => undefined,
    terminate: () => undefined,
    forceKill: () => undefined,
    forget: () => undefined,
    setGrace: assign(({ context, event }) => ({
      graceMs: 'graceMs' in event ? event.graceMs : context.graceMs,
    })),
    markAbandoned: assign({ abandoned: true }),
  },
  guards: {
    shortensGrace: ({ context, event }) => 'graceMs' in event && event.graceMs < context.graceMs,
    isAbandoned: ({ context }) => context.abandoned,
  },
  delays: {
    killGrace: ({ context }) => context.graceMs,
    /** TASK_STARTING is reported only for a launch that takes longer than this. */
    slowLaunch: 500,
    /**
     * SIGKILL is repeated: a process in an uninterruptible call receives it late, and a fork may
     * have escaped.
     */
    forceKillAgain: 1000,
  },
}).createMachine({
  id: 'attempt',
  // A visualizer passes no input.
  context: ({ input = { attemptId: 'example', graceMs: 3000 } }) => ({
    attemptId: input.attemptId,
    graceMs: input.graceMs,
    abandoned: false,
  }),
  initial: 'waiting',
  states: {
    /** No executor knows of the attempt yet, so a kill ends it at once. */
    waiting: {
      initial: 'forCheckpoint',
      states: {
        /** The launch is being written to the journal. */
        forCheckpoint: {},
        /** It was sent in advance, and gets the resources of the attempt before it in its series. */
        forPredecessor: {},
        /** The agent is busy with as many launches as it makes at a time. */
        forLaunchSlot: {},
        /** A task has failed, and the agent checks its host before it starts another. */
        forHostReading: {},
        /** The agent was restarted or paused, and the master may have given the attempt up. */
        forRegistration: {},
        /** Another task of its group has not got this far, or its executor has not subscribed. */
        forGroup: {},
      },
      on: {
        QUEUED_IN_SERIES: '.forPredecessor',
        LAUNCH_SLOTS_TAKEN: '.forLaunchSlot',
        HOST_READING_DUE: '.forHostReading',
        REGISTRATION_DUE: '.forRegistration',
        GROUP_INCOMPLETE: '.forGroup',
        LAUNCH_ALLOWED: 'launching',
        REFUSED: 'ended',
        // An instant executor finishes without a launch.
        EXITED: 'ended',
        KILL_REQUESTED: 'ended',
        ABANDONED: { target: 'ended', actions: 'markAbandoned' },
      },
    },
    /** The agent fetches the inputs, prepares the volumes and starts the process. */
    launching: {
      entry: 'launch',
      after: { slowLaunch: { actions: 'reportStarting' } },
      on: {
        STEP_BEGUN: { actions: 'reportStep' },
        STARTED: 'running',
        LAUNCH_FAILED: 'ended',
        KILL_REQUESTED: { target: 'cancelling', actions: 'setGrace' },
        ABANDONED: { target: 'cancelling', actions: ['setGrace', 'markAbandoned'] },
      },
    },
    /** A launch in progress cannot be undone, so whatever it starts is terminated immediately. */
    cancelling: {
      on: {
        STARTED: 'terminating',
        LAUNCH_FAILED: 'ended',
        // A further kill of an attempt that is being killed matters only if its grace period is
        // shorter. An empty transition, here and below, ignores the event.
        KILL_REQUESTED: [{ guard: 'shortensGrace', actions: 'setGrace' }, {}],
        ABANDONED: { actions: 'markAbandoned' },
      },
    },
    running: {
      entry: 'reportRunning',
      on: {
        EXITED: 'ended',
        FINALIZATION_BEGUN: 'finalizing',
        KILL_REQUESTED: { target: 'terminating', actions: 'setGrace' },
        ABANDONED: { target: 'terminating', actions: ['setGrace', 'markAbandoned'] },
      },
    },
    terminating: {
      entry: ['reportKilling', 'terminate'],
      after: { killGrace: 'killing' },
      on: {
        EXITED: 'ended',
        FINALIZATION_BEGUN: 'finalizing',
        KILL_REQUESTED: [
          { guard: 'shortensGrace', target: 'terminating', reenter: true, actions: 'setGrace' },
          {},
        ],
        ABANDONED: { actions: 'markAbandoned' },
      },
    },
    killing: {
      entry: 'forceKill',
      after: { forceKillAgain: { target: 'killing', reenter: true } },
      on: {
        EXITED: 'ended',
        FINALIZATION_BEGUN: 'finalizing',
        KILL_REQUESTED: {},
        ABANDONED: { actions: 'markAbandoned' },
      },
    },
    /**
     * The process has exited. The agent stores its output and artifacts, or checks whether the host
     * caused its failure. A kill cancels the transfer and is reported, but has nothing to signal.
     */
    finalizing: {
      on: {
        FINALIZED: 'ended',
        KILL_REQUESTED: { actions: 'reportKilling' },
        ABANDONED: { actions: 'markAbandoned' },
      },
    },
    ended: {
      entry: 'reportEnd',
      always: { guard: 'isAbandoned', target: 'forgotten' },
      on: { ACKNOWLEDGED: 'forgotten', ABANDONED: 'forgotten', KILL_REQUESTED: {} },
    },
    forgotten: { type: 'final', entry: 'forget' },
  },
});

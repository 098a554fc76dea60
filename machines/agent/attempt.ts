/**
 * The lifecycle of one attempt on its agent, from the checkpoint of the launch to the
 * acknowledgement of the terminal status update. After a restart the agent resumes in the state
 * that its journal implies.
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
  /** The launch is durable in the journal. */
  | { readonly type: 'CHECKPOINTED' }
  /** The attempt will not run here: it does not fit, is invalid, or is unknown. */
  | { readonly type: 'REFUSED' }
  | { readonly type: 'STARTED' }
  | { readonly type: 'LAUNCH_FAILED' }
  /** The master, the task's deadline or the agent's shutdown requests a kill. */
  | { readonly type: 'KILL_REQUESTED'; readonly graceMs: number }
  /** Like KILL_REQUESTED, but no further status update is sent. */
  | { readonly type: 'ABANDONED'; readonly graceMs: number }
  | { readonly type: 'EXITED' }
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
  initial: 'checkpointing',
  states: {
    checkpointing: {
      on: {
        CHECKPOINTED: 'launching',
        REFUSED: 'ended',
        // An instant executor finishes without a launch.
        EXITED: 'ended',
        KILL_REQUESTED: 'ended',
        ABANDONED: { target: 'ended', actions: 'markAbandoned' },
      },
    },
    launching: {
      entry: 'launch',
      after: { slowLaunch: { actions: 'reportStarting' } },
      on: {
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
        KILL_REQUESTED: [{ guard: 'shortensGrace', actions: 'setGrace' }, {}],
        ABANDONED: { actions: 'markAbandoned' },
      },
    },
    running: {
      entry: 'reportRunning',
      on: {
        EXITED: 'ended',
        KILL_REQUESTED: { target: 'terminating', actions: 'setGrace' },
        ABANDONED: { target: 'terminating', actions: ['setGrace', 'markAbandoned'] },
      },
    },
    terminating: {
      entry: ['reportKilling', 'terminate'],
      after: { killGrace: 'killing' },
      on: {
        EXITED: 'ended',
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
      on: { EXITED: 'ended', KILL_REQUESTED: {}, ABANDONED: { actions: 'markAbandoned' } },
    },
    ended: {
      entry: 'reportEnd',
      always: { guard: 'isAbandoned', target: 'forgotten' },
      on: { ACKNOWLEDGED: 'forgotten', ABANDONED: 'forgotten', KILL_REQUESTED: {} },
    },
    forgotten: { type: 'final', entry: 'forget' },
  },
});

/**
 * A process that the supervisor keeps running: a nats-server, coord, master or agent. An unexpected
 * exit is followed by a restart with exponential backoff, unless the exit code is fatal. A stop
 * sends a signal, and SIGKILL after a grace period.
 */
import { assign, setup } from 'xstate';

const BACKOFF_FIRST_MS = 250;
const BACKOFF_MAX_MS = 10_000;
/** A process that has run this long counts as stable, and its backoff is reset. */
const STABLE_AFTER_MS = 30_000;

export interface ChildContext {
  /**
   * The latest restart delay; 0 if the process has not exited unexpectedly since it was last
   * stable.
   */
  readonly backoffMs: number;
  /** The grace period of the stop in progress. */
  readonly graceMs: number;
}

export type ChildEvent =
  | { readonly type: 'START_REQUESTED' }
  | { readonly type: 'STOP_REQUESTED'; readonly signal: string; readonly graceMs: number }
  /**
   * The process has exited, or could not be spawned. `isFatal`: a restart would fail in the same
   * way.
   */
  | { readonly type: 'EXITED'; readonly isFatal: boolean }
  | { readonly type: 'REMOVED' };

export const childMachine = setup({
  types: { context: {} as ChildContext, events: {} as ChildEvent },
  actions: {
    spawn: () => undefined,
    sendStopSignal: () => undefined,
    sendKillSignal: () => undefined,
    setGracePeriod: assign({
      graceMs: ({ context, event }) => ('graceMs' in event ? event.graceMs : context.graceMs),
    }),
    increaseBackoff: assign({
      backoffMs: ({ context }) =>
        Math.min(Math.max(2 * context.backoffMs, BACKOFF_FIRST_MS), BACKOFF_MAX_MS),
    }),
    resetBackoff: assign({ backoffMs: 0 }),
  },
  guards: { isFatal: ({ event }) => event.type === 'EXITED' && event.isFatal },
  delays: {
    stablePeriod: STABLE_AFTER_MS,
    backoff: ({ context }) => context.backoffMs,
    gracePeriod: ({ context }) => context.graceMs,
  },
}).createMachine({
  id: 'child',
  context: { backoffMs: 0, graceMs: 0 },
  initial: 'stopped',
  states: {
    stopped: { on: { START_REQUESTED: 'running', STOP_REQUESTED: {}, REMOVED: 'removed' } },
    running: {
      entry: 'spawn',
      initial: 'recent',
      states: {
        /** Started recently: an exit now continues the current series of backoffs. */
        recent: { after: { stablePeriod: { target: 'stable', actions: 'resetBackoff' } } },
        stable: {},
      },
      on: {
        START_REQUESTED: {},
        STOP_REQUESTED: { target: 'stopping', actions: ['setGracePeriod', 'sendStopSignal'] },
        EXITED: [
          { guard: 'isFatal', target: 'failed', actions: 'increaseBackoff' },
          { target: 'backingOff', actions: 'increaseBackoff' },
        ],
      },
    },
    backingOff: {
      after: { backoff: 'running' },
      on: { START_REQUESTED: 'running', STOP_REQUESTED: 'stopped' },
    },
    /** The exit code was fatal, so there is no automatic restart. */
    failed: { on: { START_REQUESTED: 'running', STOP_REQUESTED: 'stopped' } },
    stopping: {
      initial: 'terminating',
      states: {
        terminating: { after: { gracePeriod: { target: 'killing', actions: 'sendKillSignal' } } },
        killing: {},
      },
      on: {
        START_REQUESTED: {},
        STOP_REQUESTED: { actions: 'sendStopSignal' },
        EXITED: 'stopped',
      },
    },
    /** The process is no longer part of the cluster, for example after `mesozoo coord remove`. */
    removed: { type: 'final' },
  },
});

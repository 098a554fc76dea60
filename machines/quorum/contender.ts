/**
 * A contender for a lock, a semaphore lease or the leadership of an election: from the creation of its ephemeral
 * sequential znode until it leaves the wait queue or loses its place.
 *
 * Mutual exclusion rests on two properties of this chart. `holding` is reachable only from `waiting`, and only once.
 * Every exit from `holding` is either requested by the application or reported to it in the same step.
 */
import { setup } from 'xstate';

export type ContenderState =
  'entering' | 'waiting' | 'holding' | 'cancelling' | 'releasing' | 'left' | 'lost';

export type ContenderEvent = 'NODE_CREATED' | 'ACQUIRED' | 'LEAVE_REQUESTED' | 'NODE_GONE' | 'LOST';

export const contenderEffects = [
  'createNode',
  'checkQueue',
  'watchOwnNode',
  'watchLease',
  'notifyAcquired',
  'stopWatching',
  'deleteNode',
  'finish',
  'abandonNode',
  'notifyLost',
] as const;
export type ContenderEffect = (typeof contenderEffects)[number];

export const initialContender = { value: 'entering', context: {} } as const;

export const contenderMachine = setup({
  types: { events: {} as { readonly type: ContenderEvent } },
  actions: {
    createNode: () => undefined,
    /** Lists the wait queue, then acquires or watches the contender that blocks this one. */
    checkQueue: () => undefined,
    watchOwnNode: () => undefined,
    /** Sets a timer that sends LOST before the session can expire. */
    watchLease: () => undefined,
    notifyAcquired: () => undefined,
    stopWatching: () => undefined,
    deleteNode: () => undefined,
    /** Stops listening to the session and completes any pending `leave` calls. */
    finish: () => undefined,
    /** Deletes the znode without waiting, in case the session has survived. */
    abandonNode: () => undefined,
    notifyLost: () => undefined,
  },
}).createMachine({
  id: 'contender',
  initial: initialContender.value,
  states: {
    entering: {
      entry: 'createNode',
      on: { NODE_CREATED: 'waiting', LEAVE_REQUESTED: 'cancelling', LOST: 'lost' },
    },
    waiting: {
      entry: 'checkQueue',
      exit: 'stopWatching',
      on: { ACQUIRED: 'holding', LEAVE_REQUESTED: 'releasing', LOST: 'lost' },
    },
    holding: {
      entry: ['watchOwnNode', 'watchLease', 'notifyAcquired'],
      exit: 'stopWatching',
      on: { LEAVE_REQUESTED: 'releasing', LOST: 'lost' },
    },
    // The create is still in flight, and its outcome decides whether there is a znode to delete.
    cancelling: {
      on: { NODE_CREATED: 'releasing', NODE_GONE: 'left', LOST: 'left' },
    },
    releasing: {
      entry: 'deleteNode',
      on: { NODE_GONE: 'left', LOST: 'left' },
    },
    left: { type: 'final', entry: 'finish' },
    lost: { type: 'final', entry: ['finish', 'abandonNode', 'notifyLost'] },
  },
});

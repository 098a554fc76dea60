/**
 * Quiescence of one quorum member: the idle mode in which heartbeats are rare
 * (docs/design/actors.md#quiescence).
 *
 * While the quorum is idle the leader works in rounds. It sends one heartbeat, announces how long
 * the next one may take, and waits for a majority to acknowledge the heartbeat. The other members
 * sleep until the next round is overdue. Any request, or a missed reply, wakes the member.
 *
 * An active member sends no events to this chart, so requests do not pay for it.
 * actors/coord/timing/quiescence.ts runs it and owns the timers.
 */
import { assign, setup } from 'xstate';

/** One round of quiescence. Times are on the member's monotonic clock. */
export interface Round {
  /** Ballot of the leader that started the round. */
  readonly ballot: number;
  readonly startedMs: number;
  /** The longest time until the next round, as announced by the leader. */
  readonly intervalMs: number;
  /** When the next round is due (at the leader) or overdue (at the other members). */
  readonly deadlineMs: number;
}

export interface QuiescenceContext {
  /** The current round; undefined outside the state `quiescent`. */
  readonly round: Round | undefined;
  /** When quiescence last ended; undefined if the member has never been quiescent. */
  readonly wokenMs: number | undefined;
}

export type QuiescenceEvent =
  /** The leader is idle and starts a round. */
  | { readonly type: 'ROUND_STARTED'; readonly round: Round }
  /** The leader has sent its `quiesce` message, after the round's heartbeat. */
  | { readonly type: 'ROUND_ANNOUNCED' }
  /** A majority has acknowledged the round's heartbeat. */
  | { readonly type: 'ROUND_CONFIRMED' }
  /** An idle follower or observer has received the leader's `quiesce` message. */
  | { readonly type: 'QUIESCE_RECEIVED'; readonly round: Round }
  | { readonly type: 'DEADLINE_MOVED'; readonly deadlineMs: number }
  | { readonly type: 'WOKEN'; readonly nowMs: number }
  | { readonly type: 'STOPPED' };

export const quiescenceMachine = setup({
  types: { context: {} as QuiescenceContext, events: {} as QuiescenceEvent },
  actions: {
    setRound: assign({
      round: ({ context, event }) => ('round' in event ? event.round : context.round),
    }),
    moveDeadline: assign({
      round: ({ context: { round }, event }) =>
        round !== undefined && event.type === 'DEADLINE_MOVED'
          ? { ...round, deadlineMs: event.deadlineMs }
          : round,
    }),
    clearRound: assign({ round: undefined }),
    recordWakeTime: assign({
      wokenMs: ({ context, event }) => (event.type === 'WOKEN' ? event.nowMs : context.wokenMs),
    }),
  },
}).createMachine({
  id: 'quiescence',
  context: { round: undefined, wokenMs: undefined },
  initial: 'active',
  states: {
    active: {
      on: {
        ROUND_STARTED: { target: 'quiescent.starting', actions: 'setRound' },
        QUIESCE_RECEIVED: { target: 'quiescent.following', actions: 'setRound' },
        STOPPED: 'stopped',
      },
    },
    quiescent: {
      initial: 'starting',
      on: {
        QUIESCE_RECEIVED: { target: '.following', actions: 'setRound' },
        DEADLINE_MOVED: { actions: 'moveDeadline' },
        WOKEN: { target: 'active', actions: ['clearRound', 'recordWakeTime'] },
        STOPPED: { target: 'stopped', actions: 'clearRound' },
      },
      states: {
        /** Leader: the round is neither announced nor confirmed. */
        starting: { on: { ROUND_ANNOUNCED: 'confirming', ROUND_CONFIRMED: 'announcing' } },
        /** Leader: waiting for a majority to acknowledge the heartbeat. */
        confirming: { on: { ROUND_CONFIRMED: 'leading' } },
        /** Leader that is a majority by itself: the round was confirmed before it was announced. */
        announcing: { on: { ROUND_ANNOUNCED: 'leading' } },
        /** Leader: asleep until the next round is due. */
        leading: { on: { ROUND_STARTED: { target: 'starting', actions: 'setRound' } } },
        /** Follower or observer: asleep until the next round is overdue. */
        following: {},
      },
    },
    stopped: { type: 'final' },
  },
});

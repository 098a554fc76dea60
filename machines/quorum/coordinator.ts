/**
 * The role of one quorum member. The Paxos core reads its role from this chart and sends it events;
 * ballots, slots, votes and heartbeats stay in the core. Ordinary messages cause no event.
 */
import { setup } from 'xstate';

export type CoordinatorEvent =
  /** The log was read. A disk that is new, or has lost synced data, may not vote yet. */
  | { type: 'RECOVERED'; mayVote: boolean }
  /** A decided configuration lists this disk, and the log up to it is durable here. */
  | { type: 'ADMITTED' }
  /** The latest decided configuration makes this member an observer, or removes it. */
  | { type: 'RETIRED' }
  /** No message from a leader for an election timeout. */
  | { type: 'LEADER_LOST' }
  /** A majority has granted this member's pre-vote. */
  | { type: 'PRE_VOTE_WON' }
  /** A majority has promised this member's ballot. */
  | { type: 'ELECTED' }
  /** Another member leads under, or has been promised, a greater ballot. */
  | { type: 'SUPERSEDED' }
  /** No majority answered the pre-vote or the prepare in time. */
  | { type: 'ELECTION_TIMED_OUT' }
  /**
   * A majority no longer replies to the leader, or the leader has no majority in a new
   * configuration.
   */
  | { type: 'MAJORITY_LOST' }
  /** The leader steps down because the other members are much faster. */
  | { type: 'LEADERSHIP_TRANSFERRED' }
  | { type: 'STOPPED' };

export const coordinatorMachine = setup({
  types: { events: {} as CoordinatorEvent },
  guards: {
    mayVote: ({ event }) => event.type === 'RECOVERED' && event.mayVote,
  },
}).createMachine({
  id: 'coordinator',
  initial: 'recovering',
  on: { STOPPED: '.stopped' },
  states: {
    recovering: {
      on: { RECOVERED: [{ guard: 'mayVote', target: 'following' }, { target: 'catchingUp' }] },
    },
    catchingUp: { on: { ADMITTED: 'following', RETIRED: 'observing' } },
    observing: { on: { ADMITTED: 'following' } },
    following: { on: { LEADER_LOST: 'preVoting', RETIRED: 'observing' } },
    preVoting: {
      on: {
        PRE_VOTE_WON: 'preparing',
        SUPERSEDED: 'following',
        ELECTION_TIMED_OUT: 'following',
      },
    },
    preparing: {
      on: { ELECTED: 'leading', SUPERSEDED: 'following', ELECTION_TIMED_OUT: 'following' },
    },
    leading: {
      on: {
        SUPERSEDED: 'following',
        MAJORITY_LOST: 'following',
        LEADERSHIP_TRANSFERRED: 'following',
      },
    },
    stopped: { type: 'final' },
  },
});

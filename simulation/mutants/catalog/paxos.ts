/** Bugs of the consensus protocol. */
import type { Mutant } from '../core/mutant.ts';

export const paxosMutants: readonly Mutant[] = [
  {
    name: 'promise-before-sync',
    description: 'An acceptor answers before its record is durable.',
    edits: [
      {
        file: 'actors/coord/paxos/model/outbox.ts',
        find: 'const token = durableToken(context);',
        replace: 'const token = 0;',
      },
    ],
  },
  {
    name: 'majority-counted-wrong',
    description: 'One vote less than a majority suffices.',
    edits: [
      {
        file: 'actors/coord/paxos/model/quorum.ts',
        find: '>= majoritySize(size)',
        replace: '>= Math.floor(size / 2)',
      },
    ],
  },
  {
    name: 'ballots-not-compared',
    description: 'An acceptor accepts a proposal below its promise.',
    edits: [
      {
        file: 'actors/coord/paxos/roles/acceptor.ts',
        find: 'message.ballot < knownBallot(context)) {\n    refuse(context, message.from, message.ballot);\n    return;\n  }\n  raisePromise(context, message.ballot);\n  followLeader',
        replace: 'false) return;\n  raisePromise(context, message.ballot);\n  followLeader',
      },
    ],
  },
  {
    name: 'commit-index-under-another-ballot',
    description: 'The commit index of a leader also decides entries of other ballots.',
    edits: [
      {
        file: 'actors/coord/paxos/roles/learner.ts',
        find: ' && entry.ballot === state.leaderCommit.ballot',
        replace: '',
      },
    ],
  },
  {
    name: 'promise-leaves-out-accepted-slot',
    description: 'A promise omits the last accepted slot.',
    edits: [
      {
        file: 'actors/coord/paxos/roles/acceptor.ts',
        find: '[...entriesBetween(state.log, after, state.log.lastSlot)]',
        replace: '[...entriesBetween(state.log, after, state.log.lastSlot)].slice(0, -1)',
      },
    ],
  },
  {
    name: 'wiped-disk-votes',
    description: 'A member that lost its disk votes before it is admitted again.',
    edits: [
      {
        file: 'actors/coord/paxos/model/quorum.ts',
        find: 'votes.get(id) === disk',
        replace: 'votes.has(id)',
      },
      {
        file: 'actors/coord/paxos/model/state.ts',
        find: 'mayVote: recovered.mayVote',
        replace: 'mayVote: true',
      },
      {
        file: 'actors/coord/paxos/roles/role.ts',
        find: 'state.mayVote && votesIn(state.configuration, me, disk)',
        replace: 'state.mayVote && state.configuration.members.some(({ id }) => id === me)',
      },
    ],
  },
  {
    name: 'new-members-not-asked',
    description:
      'A leader continues after a reconfiguration without promises from the new members.',
    edits: [
      {
        file: 'actors/coord/paxos/roles/reconfiguration.ts',
        find: 'isMajority(context.state.configuration, completePromises(context))',
        replace: 'true',
      },
    ],
  },
  {
    name: 'observer-votes',
    description: 'The vote of an observer counts.',
    edits: [
      {
        file: 'actors/coord/paxos/model/quorum.ts',
        find: 'return count;',
        replace:
          'return count + (configuration.observers ?? []).filter(({ id }) => votes.has(id)).length;',
      },
      {
        file: 'actors/coord/paxos/roles/acceptor.ts',
        find: 'storeProposal(context, message) && state.mayVote',
        replace: 'storeProposal(context, message)',
      },
    ],
  },
  {
    name: 'admission-lost-at-restart',
    description: 'An admitted member restarts without its vote, and awaits a leader that needs it.',
    fix: '5fc207a9',
    edits: [
      {
        file: 'actors/coord/paxos/roles/reconfiguration.ts',
        find: 'state.decidedUpTo > state.decidedRecorded',
        replace: 'false',
      },
      {
        file: 'actors/coord/paxos/roles/pre-vote.ts',
        find: 'onPeerCommitIndex(context, message.from, message.decidedUpTo);\n}',
        replace: '}',
      },
    ],
  },
  {
    name: 'observer-keeps-silent-leader',
    description: 'An observer that is cut off never forgets its leader.',
    fix: '218f8eed',
    edits: [
      {
        file: 'actors/coord/paxos/roles/election.ts',
        find: 'state.leader = undefined;\n  armElection(context);',
        replace: 'armElection(context);',
      },
    ],
  },
];

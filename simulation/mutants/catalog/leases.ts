/** Bugs of session leases, in coords and in the client. */
import type { Mutant } from '../core/mutant.ts';

export const leaseMutants: readonly Mutant[] = [
  {
    name: 'session-confirmed-without-majority',
    description: 'A coord renews a lease without asking a majority.',
    fix: '3a939608',
    edits: [
      {
        file: 'actors/coord/server/wiring.ts',
        find: 'reports.confirmedMs(session)',
        replace: 'clock.monotonicMs()',
      },
    ],
  },
  {
    name: 'lease-counts-from-reply',
    description: 'The client counts its lease from the arrival of the reply to a ping.',
    edits: [
      {
        file: 'actors/client/session/owner-connection.ts',
        find: 'sentAtMs - confirmedAgoMs',
        replace: 'this.nowMs() - confirmedAgoMs',
      },
    ],
  },
  {
    name: 'any-pong-renews-lease',
    description:
      'The client renews its lease with each reply to a ping, even from a coord that is cut off.',
    fix: '2cb14d66',
    edits: [
      {
        file: 'actors/client/session/owner-connection.ts',
        find: "if (typeof confirmedAgoMs === 'number')",
        replace: "this.renewLease(sentAtMs); if (typeof confirmedAgoMs === 'number')",
      },
    ],
  },
  {
    name: 'no-fence-after-election',
    description: 'A new leader confirms sessions without an entry of its own.',
    fix: 'e271c8a5',
    edits: [
      {
        file: 'actors/coord/replication/ballot-fence.ts',
        find: "paxos.propose({ kind: 'entry', bytes: encodeEntry(0, [], this.ballot) });",
        replace: '',
      },
    ],
  },
  {
    name: 'older-ballots-not-skipped',
    description: "The state machine applies a deposed leader's entry after one of its successor.",
    edits: [
      {
        file: 'actors/coord/znodes/state-machine.ts',
        find: ' || head.ballot < this.ballot',
        replace: '',
      },
    ],
  },
  {
    name: 'expiring-session-confirmed',
    description: 'The leader confirms a session whose expiry it has proposed.',
    edits: [
      {
        file: 'actors/coord/sessions/lease-authority.ts',
        find: 'this.expiring.has(id) || ',
        replace: '',
      },
    ],
  },
  {
    name: 'ended-session-confirmed',
    description: 'The leader confirms a session that has ended.',
    fix: '5676304f',
    edits: [
      {
        file: 'actors/coord/sessions/lease-authority.ts',
        find: ' || tree.session(id) === undefined',
        replace: '',
      },
    ],
  },
  {
    name: 'confirmation-before-fence',
    description: 'A new leader confirms sessions before it has applied the recovered slots.',
    edits: [
      {
        file: 'actors/coord/sessions/lease-authority.ts',
        find: 'if (!this.fence.isApplied(tree)) return [];',
        replace: '',
      },
    ],
  },
  {
    name: 'pause-forgets-expiries',
    description: 'A leader that was paused forgets which expiries it has proposed.',
    fix: 'e271c8a5',
    edits: [
      {
        file: 'actors/coord/server/housekeeper.ts',
        find: 'for (const session of components.expiry.',
        replace:
          "if (nowMs >= components.expiry['checkDueMs']) leases['expiring'].clear(); for (const session of components.expiry.",
      },
    ],
  },
  {
    name: 'output-not-held',
    description:
      'Watch events and late replies reach a ZooKeeper client whose session is not confirmed.',
    fix: '1e4cefaf',
    edits: [
      {
        file: 'actors/coord/api/zookeeper/connection/connection.ts',
        find: ' && this.lease?.maySend(nowMs) !== false',
        replace: '',
      },
    ],
  },
  {
    name: 'opening-not-numbered',
    description: 'A late copy of an opening creates an ended session again.',
    fix: 'b98cb8ca',
    edits: [
      {
        file: 'actors/coord/sessions/member-session.ts',
        find: 'else if (isNew)',
        replace: 'else if (false)',
      },
    ],
  },
  {
    name: 'election-ignores-slow-disks',
    description: 'A candidate abandons its ballot after one election timeout.',
    fix: 'db3cd68b',
    edits: [
      {
        file: 'actors/coord/paxos/roles/role.ts',
        find: 'state.nowMs + SYNC_TIMEOUT_MS',
        replace: 'state.nowMs + 600',
      },
    ],
  },
  {
    name: 'close-changes-timeout',
    description:
      'A lagging coord attaches a session with the default timeout in order to close it.',
    fix: '1054ab08',
    edits: [
      {
        file: 'actors/coord/api/nats/session-requests.ts',
        find: 'this.ifSessionExists(id, request, () =>\n        submitOrFail',
        replace: 'submitOrFail(request, () => submitOrFail',
      },
      {
        file: 'actors/coord/api/nats/session-requests.ts',
        find: 'this.quorum.state().session(id)!',
        replace: 'this.quorum.state().session(id) ?? { timeoutMs: 10_000 }',
      },
    ],
  },
];

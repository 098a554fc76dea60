/** Bugs of a coord outside the consensus protocol and the leases. */
import type { Mutant } from '../core/mutant.ts';

export const coordMutants: readonly Mutant[] = [
  {
    name: 'sequence-gap-skipped',
    description: 'A write is applied although an earlier one of its session is missing.',
    edits: [
      {
        file: 'actors/coord/replication/inbox.ts',
        find: 'forward.after > received',
        replace: 'false',
      },
      {
        file: 'actors/coord/znodes/operations/executor.ts',
        find: 'number > session.number + 1',
        replace: 'false',
      },
    ],
  },
  {
    name: 'repeat-applied',
    description: 'A retransmitted write is applied again.',
    edits: [
      {
        file: 'actors/coord/znodes/operations/executor.ts',
        find: 'number <= session.number',
        replace: 'false',
      },
    ],
  },
  {
    name: 'event-after-answer',
    description: 'The reply to a write precedes its watch events.',
    edits: [
      {
        file: 'actors/coord/server/applier.ts',
        find: '!mayFire(clientApis, applied)',
        replace: 'true',
      },
      {
        file: 'actors/coord/server/applier.ts',
        find: '?.done(result, applied.zxid);',
        replace:
          '?.done(result, applied.zxid); runAtOnce(fireWatches(this.components.clientApis, applied));',
      },
    ],
  },
  {
    name: 'read-overtakes-write',
    description: 'The read of a ZooKeeper client does not wait for its earlier writes.',
    edits: [
      {
        file: 'actors/coord/api/zookeeper/connection/request-queue.ts',
        find: 'if (isLong) this.longReadsWaiting += 1;',
        replace: 'for (const _ of this.executeInSteps(request, connection.receivedMs)); return;',
      },
    ],
  },
  {
    name: 'log-trusts-page-cache',
    description: 'After a failed sync, recovery relies on records that are only in the page cache.',
    fix: '4c2dae1c',
    edits: [
      {
        file: 'actors/coord/log/recovery.ts',
        find: 'kept, Math.min(synced, kept))',
        replace: 'kept)',
      },
    ],
  },
  {
    name: 'replaced-accept-survives-damage',
    description: 'Recovery keeps an accepted value that a damaged record may have replaced.',
    fix: '93db99b6',
    edits: [
      {
        file: 'actors/coord/log/recovery.ts',
        find: 'if (slot > this.decidedUpTo) this.accepted.delete(slot);',
        replace: '',
      },
    ],
  },
  {
    name: 'segment-head-ahead-of-records',
    description: 'The head of a segment counts unwritten records, so a crash looks like damage.',
    fix: '288cfe8c',
    edits: [
      {
        file: 'actors/coord/log/log.ts',
        find: 'decidedUpTo: this.writtenDecidedUpTo',
        replace: 'decidedUpTo: this.decidedUpTo',
      },
    ],
  },
  {
    name: 'write-answered-after-snapshot',
    description: 'A coord that installs a snapshot answers writes whose watch events it skipped.',
    fix: 'fd461a14',
    edits: [
      {
        file: 'actors/coord/api/nats/owned-session.ts',
        find: 'this.hasMissedEvents = true;',
        replace: '',
      },
    ],
  },
  {
    name: 'watch-ignores-acl',
    description: 'A watch reports changes of a znode that its session may not read.',
    fix: '471e2bc6',
    edits: [
      {
        file: 'actors/coord/znodes/model/acl.ts',
        find: 'acl === undefined || grants(acl, permissions.read, identities)',
        replace: 'true',
      },
    ],
  },
  {
    name: 'read-without-read-index',
    description: 'A read without a session is served from the local tree, which may be stale.',
    fix: '494aa955',
    edits: [
      {
        file: 'actors/coord/replication/read-index.ts',
        find: 'this.unsent.push(callback);',
        replace: 'callback();',
      },
    ],
  },
  {
    name: 'pausing-leader-stays',
    description: 'Followers that are busy or distant never find their leader slow.',
    fix: '01b7ff9f',
    edits: [
      {
        file: 'actors/coord/peers/latency-tracker.ts',
        find: 'othersMs + SLOW_EXCESS_MS',
        replace: 'Infinity',
      },
    ],
  },
];

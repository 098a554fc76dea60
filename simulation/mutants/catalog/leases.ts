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
];

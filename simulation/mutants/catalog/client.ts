/** Bugs of the quorum's client. */
import type { Mutant } from '../core/mutant.ts';

export const clientMutants: readonly Mutant[] = [
  {
    name: 'held-watch-not-resynchronized',
    description: 'A watch whose reply was held back while the session moved is not set again.',
    fix: 'fe88c0fd',
    edits: [
      {
        file: 'actors/client/watches/watch-manager.ts',
        find: 'resyncCount !== this.resyncCount',
        replace: 'false',
      },
    ],
  },
  {
    name: 'watches-cleared-before-flush',
    description: 'At an expiry the client delivers the held replies, but drops their watch events.',
    fix: '1bad3ac2',
    edits: [
      {
        file: 'actors/client/session/request-pipeline.ts',
        find: 'this.callbacks.flush();',
        replace: 'this.watches.clear(); this.callbacks.flush();',
      },
    ],
  },
  {
    name: 'rejected-write-blocks-session',
    description: 'The client retries a write that the tree has rejected forever.',
    fix: 'b257aef7',
    edits: [
      {
        file: 'actors/client/session/write-queue.ts',
        find: "error.code === 'INTERNAL'",
        replace: 'true',
      },
    ],
  },
  {
    name: 'reply-hides-lost-event',
    description: 'Only a ping reveals a lost watch event, so a reply can show the change first.',
    fix: 'dc5e9d1a',
    edits: [
      {
        file: 'actors/client/session/request-pipeline.ts',
        find: 'owner.checkEventCount(value?.events);',
        replace: '',
      },
    ],
  },
  {
    name: 'late-event-consumes-watch',
    description: 'The client does not set a watch again that a late event may have consumed.',
    fix: '6bc28586',
    edits: [
      {
        file: 'actors/client/watches/watch-manager.ts',
        find: 'for (const watch of late) this.resyncWatch(watch);',
        replace: '',
      },
    ],
  },
  {
    name: 'reply-overtakes-missed-event',
    description: 'After a session has moved, replies do not wait for the missed watch events.',
    fix: '2e048f04',
    edits: [
      {
        file: 'actors/client/watches/watch-manager.ts',
        find: 'this.deps.callbacks.hold()',
        replace: '() => undefined',
      },
    ],
  },
  {
    name: 'writes-answered-out-of-order',
    description: 'The client delivers the result of a write before those of earlier writes.',
    fix: '48416a94',
    edits: [
      {
        file: 'actors/client/session/write-queue.ts',
        find: 'next.result === undefined) break;',
        replace: 'next.result === undefined) continue;',
      },
    ],
  },
  {
    name: 'client-stays-with-isolated-coord',
    description: 'The client stays with a coord that answers but has no quorum.',
    fix: 'bbbceb1f',
    edits: [
      {
        file: 'actors/client/session/owner-connection.ts',
        find: "this.handleOwnerLost('stuck');",
        replace: '{ if (this.shouldPing(nowMs)) this.ping(); }',
      },
      {
        file: 'actors/client/session/owner-connection.ts',
        find: 'isSessionGone(outcome.error) || isTransient(outcome.error)',
        replace: 'isSessionGone(outcome.error)',
      },
    ],
  },
  {
    name: 'watch-outlives-lost-deletion',
    description: 'A watch that is set again takes the later zxid, and fires after a deletion has.',
    fix: 'ba2afa15',
    edits: [
      {
        file: 'actors/client/watches/watch-manager.ts',
        find: 'if (missed === undefined) return;',
        replace:
          'if (missed === undefined) return this.watches.set(toWatch(kind, path, result) ?? watch);',
      },
    ],
  },
];

/**
 * A master: it runs for election with an ephemeral sequential znode, recovers its state from the
 * znodes, and leads until it is deposed.
 *
 * A leadership is bound to one session. Session expiry, loss of the candidate znode or a failed
 * write lead to `deposed`, which discards all state of that leadership. The master then runs again
 * with a new session.
 */
import { setup } from 'xstate';

export const masterMachine = setup({
  types: {
    events: {} as
      | { type: 'SESSION_CONNECTED' }
      | { type: 'SESSION_EXPIRED' }
      | { type: 'ELECTED' }
      | { type: 'RECOVERED' }
      | { type: 'QUORUM_LOST' }
      | { type: 'QUORUM_RESTORED' }
      | { type: 'DEPOSED' }
      | { type: 'STOPPED' },
  },
  actions: {
    openSession: () => undefined,
    enterElection: () => undefined,
    /** Takes the epoch and starts recovery. */
    beginLeadership: () => undefined,
    endLeadership: () => undefined,
    abandonSession: () => undefined,
    offerEndpoints: () => undefined,
    withdrawEndpoints: () => undefined,
  },
  delays: { reconnectDelay: 500 },
}).createMachine({
  id: 'master',
  initial: 'connecting',
  on: { STOPPED: '.stopped' },
  states: {
    connecting: {
      entry: 'openSession',
      on: { SESSION_CONNECTED: 'contending', SESSION_EXPIRED: 'deposed' },
    },
    contending: {
      entry: 'enterElection',
      on: { ELECTED: 'elected', SESSION_EXPIRED: 'deposed', DEPOSED: 'deposed' },
    },
    elected: {
      entry: 'beginLeadership',
      exit: 'endLeadership',
      initial: 'recovering',
      on: { DEPOSED: 'deposed', SESSION_EXPIRED: 'deposed' },
      states: {
        recovering: { on: { RECOVERED: 'leading' } },
        leading: {
          initial: 'serving',
          states: {
            serving: {
              entry: 'offerEndpoints',
              exit: 'withdrawEndpoints',
              on: { QUORUM_LOST: 'silenced' },
            },
            /**
             * The quorum has been unreachable for so long that another master may have been
             * elected.
             */
            silenced: { on: { QUORUM_RESTORED: 'serving' } },
          },
        },
      },
    },
    deposed: {
      entry: 'abandonSession',
      after: { reconnectDelay: 'connecting' },
    },
    stopped: { type: 'final', entry: 'abandonSession' },
  },
});

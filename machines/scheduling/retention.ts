/**
 * How a master keeps track of the task requests that it hears
 * (docs/design/tasks.md#requests-during-a-failover). A master that does not lead subtracts the
 * leader's receipts from them. Whenever it may have missed a request or a receipt, it reads the
 * receipts from the tree.
 */
import { setup } from 'xstate';

export const retentionMachine = setup({
  types: {
    events: {} as
      | { type: 'GAP_SUSPECTED' }
      | { type: 'RECEIPTS_READ' }
      | { type: 'ELECTED' }
      | { type: 'DEPOSED' }
      | { type: 'RECEIPTS_FOUND' }
      | { type: 'RECEIPTS_MISSING' }
      | { type: 'STOPPED' },
  },
  actions: {
    stopListening: () => undefined,
    readReceipts: () => undefined,
  },
}).createMachine({
  id: 'retention',
  initial: 'off',
  on: { STOPPED: '.stopped' },
  states: {
    /** The leader writes no receipts, so nobody could tell which requests it has handled. */
    off: { entry: 'stopListening', on: { RECEIPTS_FOUND: 'standby', ELECTED: 'leading' } },
    standby: {
      initial: 'reading',
      on: { GAP_SUSPECTED: '.reading', ELECTED: 'leading', RECEIPTS_MISSING: 'off' },
      states: {
        reading: { entry: 'readReceipts', on: { RECEIPTS_READ: 'following' } },
        following: {},
      },
    },
    leading: { on: { DEPOSED: 'standby', RECEIPTS_MISSING: 'off' } },
    stopped: { type: 'final', entry: 'stopListening' },
  },
});

/**
 * The move of volumes to another agent (docs/design/services.md#moving-volumes). Each volume has
 * two copies meanwhile: the one that counts, and a *spare*, which no task may use. The leading
 * master runs this statechart, and stores its state in the volumes' records.
 */
import { setup } from 'xstate';

export const moveMachine = setup({
  types: {
    events: {} as
      | { type: 'PREPARED' }
      | { type: 'WRITERS_STOPPED' }
      | { type: 'COPIED' }
      | { type: 'SERVED' }
      | { type: 'SPARE_GIVEN_UP' }
      | { type: 'MOVED_AGAIN' }
      | { type: 'TARGET_GONE' }
      | { type: 'FAILED' }
      | { type: 'CANCELLED' },
  },
  actions: {
    /** The spare becomes the copy that counts, and the other one the spare. */
    swapCopies: () => undefined,
    /** Frees the disk that is reserved for the spare. */
    releaseSpare: () => undefined,
    deleteSpare: () => undefined,
    /** Leaves the spare on its disk, until a later move has succeeded. */
    keepSpare: () => undefined,
    deleteKeptCopies: () => undefined,
  },
}).createMachine({
  id: 'move',
  initial: 'onSource',
  states: {
    /** The source's copy counts, and no new batch task gets it. */
    onSource: {
      initial: 'preparing',
      on: {
        FAILED: { target: 'failed', actions: ['releaseSpare', 'deleteSpare'] },
        CANCELLED: { target: 'cancelled', actions: ['releaseSpare', 'deleteSpare'] },
      },
      states: {
        /** The instances still serve, while the target is checked and batch tasks end. */
        preparing: {
          on: {
            PREPARED: 'stopping',
            FAILED: { target: '#move.refused', actions: ['releaseSpare', 'deleteSpare'] },
          },
        },
        stopping: { on: { WRITERS_STOPPED: 'copying' } },
        copying: { on: { COPIED: { target: '#move.starting', actions: 'swapCopies' } } },
      },
    },
    /** The target's copy counts. It may have newer data, so the move can no longer be cancelled. */
    starting: {
      on: {
        SERVED: {
          target: 'succeeded',
          actions: ['releaseSpare', 'deleteSpare', 'deleteKeptCopies'],
        },
        SPARE_GIVEN_UP: { target: 'succeeded', actions: ['releaseSpare', 'deleteSpare'] },
        // The new copy has never served, and may be the reason. The next move can fail on it too.
        MOVED_AGAIN: { target: 'succeeded', actions: ['releaseSpare', 'keepSpare'] },
        TARGET_GONE: { target: 'failed', actions: ['swapCopies', 'releaseSpare'] },
        // The new directory has vanished, so the old one is left on its disk for a restore.
        FAILED: { target: 'failed', actions: 'releaseSpare' },
      },
    },
    succeeded: { type: 'final' },
    refused: { type: 'final' },
    failed: { type: 'final' },
    cancelled: { type: 'final' },
  },
});

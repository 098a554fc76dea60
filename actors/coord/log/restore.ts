/**
 * Restores the state from a snapshot file one chunk at a time, so that the caller can do other work
 * in between.
 */
import type { Slot } from '#protocol/core/ids.ts';
import type { Storage } from '../../ports/actor.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import { znodeStates } from '../znodes/state-machine.ts';
import { type SnapshotHead, snapshotChunks, snapshotDamaged } from './snapshots.ts';

export interface RestoredState {
  readonly head: SnapshotHead;
  readonly state: ZnodeState;
}

/**
 * Reads the file once. Throws LOG_DAMAGED, at the latest in the last step, unless it is a complete
 * and valid snapshot at `slot`.
 */
export function* restoreInSteps(
  storage: Storage,
  name: string,
  slot: Slot,
): Generator<void, RestoredState> {
  const restorer = znodeStates.beginRestore();
  const chunks = snapshotChunks(storage, name, slot);
  let next = chunks.next();
  for (; next.done !== true; next = chunks.next()) {
    restorer.addChunk(next.value);
    yield;
  }
  const state = restorer.finish();
  if (state.slot !== slot) throw snapshotDamaged(name, `its state is at slot ${state.slot}`);
  return { head: next.value, state };
}

/**
 * Restores the state from a snapshot file one chunk at a time, so that the caller can do other work
 * in between.
 */
import type { Slot } from '#protocol/core/ids.ts';
import type { Storage } from '../../ports/actor.ts';
import type { ZnodeState, ZnodeStateFactory } from '../znodes/model/contract.ts';
import { type SnapshotHead, snapshotChunks, snapshotDamaged } from './snapshots.ts';

export interface RestoreDeps {
  readonly storage: Storage;
  readonly znodes: ZnodeStateFactory;
}

export interface RestoredState {
  readonly head: SnapshotHead;
  readonly state: ZnodeState;
}

/**
 * Reads the file once. Throws LOG_DAMAGED, at the latest in the last step, unless it is a complete
 * and valid snapshot at `slot`.
 */
export function* restoreInSteps(
  { storage, znodes }: RestoreDeps,
  name: string,
  slot: Slot,
): Generator<void, RestoredState> {
  const restorer = znodes.beginRestore();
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

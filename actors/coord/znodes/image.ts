/** The replicated state as plain parts, for tools that read or build it while no coord serves it. */
import type { Slot, Zxid } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import { NO_EVENTS } from './operations/context.ts';
import { removeNode } from './operations/writes.ts';
import type { Session, SessionStore } from './sessions/sessions.ts';
import type { Tree } from './store/tree.ts';

export interface StateImage {
  readonly slot: Slot;
  readonly zxid: Zxid;
  readonly configuration: Configuration;
  readonly tree: Tree;
  readonly sessions: SessionStore;
}

/** Far more than a quorum issues. Zxids stay below 2^52, the limit of a varint, until 2109. */
const ZXIDS_PER_MS = 1024;
/** Four months of 100,000 writes a second. */
const ZXID_JUMP = 2 ** 40;

/**
 * Prepares a state that may lack the latest writes for a new quorum
 * (docs/design/storage.md#starting-a-new-quorum). Ends all sessions, because their clients may have
 * seen those writes, and raises the zxid above any that was issued. That bound comes from the
 * clock, so it also holds if one backup is restored twice.
 */
export function startNewHistory(image: StateImage, wallMs: number): StateImage {
  const byClock = Math.floor(wallMs) * ZXIDS_PER_MS;
  const zxid = (byClock > image.zxid ? byClock : image.zxid + ZXID_JUMP) as Zxid;
  const next = { ...image, zxid };
  endSessions(next, [...image.sessions.all.values()]);
  return next;
}

/** Also deletes their ephemerals, under the image's zxid. */
export function endSessions({ tree, sessions, zxid }: StateImage, ended: readonly Session[]): void {
  for (const session of ended) {
    for (const node of tree.iterateEphemerals(session.id))
      removeNode({ tree, zxid, events: NO_EVENTS }, node);
    sessions.remove(session);
  }
}

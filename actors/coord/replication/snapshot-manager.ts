/**
 * Snapshot manager: decides when to take a snapshot, compacts the log, fetches a snapshot when this
 * member lags too far, and serves snapshots to peers.
 */
import type { MemberId, Slot, Zxid } from '#protocol/core/ids.ts';
import type { Clock, Logger, Storage } from '../../ports/actor.ts';
import type { CoordLimits } from '../config/limits.ts';
import type { CoordTiming } from '../config/timing.ts';
import type { CoordLog } from '../log/log.ts';
import { restoreInSteps } from '../log/restore.ts';
import { pruneSnapshots, SnapshotWriter } from '../log/snapshots.ts';
import type { Paxos } from '../paxos/model/contract.ts';
import type { SnapshotPiece, SnapshotRead } from '../peers/peer-messages.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import { readPieces, SnapshotFetch } from './snapshot-transfer.ts';

export interface SnapshotManagerDeps {
  readonly storage: Storage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly member: MemberId;
  readonly log: CoordLog;
  readonly paxos: Paxos;
  readonly limits: CoordLimits;
  readonly timing: CoordTiming;
  /** Slot of the snapshot that was restored at startup; 0 for none. */
  readonly snapshotSlot: Slot;
  /** The last slot that this member replays from its own log after the start. */
  readonly replayUpTo: Slot;
  readonly snapshotZxid: Zxid;
  readonly snapshotBytes: number;
  readonly messageBytesMax: number;
  readonly send: (to: MemberId, message: SnapshotRead | SnapshotPiece) => void;
  /** Called with the state of a fetched snapshot once it is on disk. */
  readonly install: (state: ZnodeState) => void;
}

/** Log kept for lagging members: as many bytes as the snapshot has, within these limits. */
const KEPT_BYTES_MIN = 8 * 1024 * 1024;
const KEPT_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Writing a snapshot takes much of a member's time, so under load the thresholds are multiplied by
 * this factor.
 */
const BUSY_FACTOR = 4;
/**
 * While clients write, the snapshot pauses this many times as long as it worked
 * (docs/design/storage.md#snapshots-in-the-background).
 */
const PAUSE_TO_WORK_RATIO = 3;
/** Longer chunks are attributed to a stalled disk or host, not to work. */
const WORK_MS_MAX = 50;
/** This many bytes of log count as one operation. */
const OPERATION_BYTES = 1024;
/** Below this write rate the member is not considered under load. */
const QUIET_BYTES_PER_SECOND = 1024 * 1024;

/**
 * Every slot since the last snapshot takes memory. A small cluster needs years to reach the other
 * thresholds, and would grow all that time. A wrong clock only costs one snapshot.
 */
const SNAPSHOT_AGE_MS_MAX = 7 * 86_400_000;

/** A complete snapshot on disk. */
export interface SavedSnapshot {
  readonly zxid: Zxid;
  readonly savedAtMs: number;
}

export class SnapshotManager {
  /** Undefined if no snapshot was saved since this member started. */
  lastSaved: SavedSnapshot | undefined;
  private readonly deps: SnapshotManagerDeps;
  private writer: SnapshotWriter | undefined;
  private fetch: SnapshotFetch | undefined;
  private lastSlot: Slot;
  private lastBytes: number;
  private lastZxid: Zxid;
  private logBytesAtLastSnapshot = 0;
  /** The wall-clock time of the last snapshot, or else of the start. */
  private lastAtMs: number;
  /** Whether the write rate of the last second or so was low. */
  private isQuiet = true;
  private measuredAtMs: number;
  private measuredBytes: number;

  constructor(deps: SnapshotManagerDeps) {
    this.deps = deps;
    this.measuredAtMs = deps.clock.monotonicMs();
    this.measuredBytes = deps.log.bytesAppended;
    this.lastSlot = deps.snapshotSlot;
    this.lastZxid = deps.snapshotZxid;
    this.lastBytes = deps.snapshotBytes;
    this.lastAtMs = deps.clock.wallMs();
  }

  /**
   * Whether this member lags so far that it is fetching a snapshot. Its tree is stale meanwhile.
   */
  get isFetching(): boolean {
    return this.fetch !== undefined;
  }

  /** Called after entries were applied, and periodically. */
  snapshotIfDue(state: ZnodeState): void {
    this.measureWriteRate();
    if (this.writer !== undefined || this.fetch !== undefined || state.slot === this.lastSlot)
      return;
    // After a start the whole log counts toward the thresholds, so a snapshot may be due while we
    // are still replaying it. That snapshot would free almost none of the log, so we wait for the
    // end of the replay. We also wait while a slot is half applied, because that state belongs to
    // no slot.
    if (state.slot < this.deps.replayUpTo || !state.isBetweenSlots) return;
    if (this.isDue(state, this.isQuiet ? 1 : BUSY_FACTOR)) this.startSnapshot(state);
  }

  /** `factor` multiplies the thresholds. */
  private isDue(state: ZnodeState, factor: number): boolean {
    const { limits, log, clock } = this.deps;
    const bytes = log.bytesAppended - this.logBytesAtLastSnapshot;
    // A multi has one zxid, however many operations it contains.
    const operations = Math.max(state.zxid - this.lastZxid, bytes / OPERATION_BYTES);
    // A restart loads the snapshot and replays the log, and loading a znode costs more than
    // replaying an operation.
    const operationsThreshold = Math.max(limits.snapshotOperations, state.nodeCount / 2);
    // Large values replay quickly, but fill the disk.
    const bytesThreshold = Math.max(limits.snapshotLogBytes, this.lastBytes / 2);
    return (
      operations >= factor * operationsThreshold ||
      bytes >= factor * bytesThreshold ||
      state.slot - this.lastSlot >= limits.snapshotSlots ||
      Math.abs(clock.wallMs() - this.lastAtMs) >= SNAPSHOT_AGE_MS_MAX
    );
  }

  private measureWriteRate(): void {
    const { clock, log } = this.deps;
    const seconds = (clock.monotonicMs() - this.measuredAtMs) / 1000;
    const bytes = log.bytesAppended - this.measuredBytes;
    if (seconds < 1) {
      // Detect a burst before its first second is over.
      if (bytes >= QUIET_BYTES_PER_SECOND) this.isQuiet = false;
      return;
    }
    this.isQuiet = bytes < seconds * QUIET_BYTES_PER_SECOND;
    this.measuredAtMs += seconds * 1000;
    this.measuredBytes += bytes;
  }

  private startSnapshot(state: ZnodeState): void {
    const { storage, clock, log, paxos, logger } = this.deps;
    this.logBytesAtLastSnapshot = log.bytesAppended;
    this.lastAtMs = clock.wallMs();
    this.lastSlot = state.slot;
    const { zxid } = state;
    this.lastZxid = zxid;
    this.writer = new SnapshotWriter({
      storage,
      clock,
      reader: state.snapshot(this.deps.limits.snapshotChunkBytes),
      promised: paxos.status().promised,
      clusterId: log.identity.clusterId,
      pauseMs: this.createThrottle(state),
      done: (slot, bytes) => {
        this.writer = undefined;
        this.lastBytes = bytes;
        this.lastSaved = { zxid, savedAtMs: clock.wallMs() };
        logger.info('snapshot saved', { slot, bytes });
        this.compactLog(slot);
      },
    });
    this.writer.start();
  }

  /**
   * Returns the pause between chunks. It is long while clients write, unless the next snapshot is
   * already due.
   */
  private createThrottle(state: ZnodeState): (workMs: number) => number {
    const { timing } = this.deps;
    let { slot } = state;
    return (workMs) => {
      // A slot that was applied since the last chunk shows that clients are writing.
      const yields = state.slot > slot && !this.isDue(state, BUSY_FACTOR);
      slot = state.slot;
      const pauseMs = yields ? PAUSE_TO_WORK_RATIO * Math.min(workMs, WORK_MS_MAX) : 0;
      return Math.max(timing.snapshotPauseMs, pauseMs);
    };
  }

  private compactLog(slot: Slot): void {
    const { storage, log, paxos } = this.deps;
    const bytesMax = Math.min(Math.max(this.lastBytes, KEPT_BYTES_MIN), KEPT_BYTES_MAX);
    const compactedUpTo = paxos.compactUpTo(slot, bytesMax);
    // The log on disk must still reach back to the older snapshot, in case the newest is damaged,
    // and must keep what the Paxos core still offers to lagging members.
    log.compactUpTo(Math.min(pruneSnapshots(storage), compactedUpTo) as Slot);
  }

  /** Fetches a snapshot, because `from` has compacted the entries that this member lacks. */
  startFetch(from: MemberId, above: Slot): void {
    if (this.fetch !== undefined) return;
    const { storage, clock, logger, member, send, timing } = this.deps;
    this.fetch = new SnapshotFetch({
      storage,
      clock,
      log: logger,
      member,
      from,
      above,
      send,
      timeoutMs: timing.transferTimeoutMs,
      restore: (name, slot) => restoreInSteps(storage, name, slot),
      done: (installFetched) => {
        this.fetch = undefined;
        // The transfer has failed if there is no result: the peer fell silent, had no newer
        // snapshot, or sent a damaged one.
        if (installFetched !== undefined) this.installFetched(installFetched.state);
      },
    });
    this.fetch.start();
  }

  private installFetched(state: ZnodeState): void {
    const { storage, clock, log, paxos, logger } = this.deps;
    const { slot, zxid } = state;
    // We have caught up through the log during the transfer, so the snapshot would take us back.
    if (slot <= paxos.status().decidedUpTo) return;
    this.writer?.cancel();
    this.writer = undefined;
    log.onSnapshotInstalled(slot);
    this.lastSlot = slot;
    this.lastZxid = zxid;
    this.logBytesAtLastSnapshot = log.bytesAppended;
    this.lastSaved = { zxid, savedAtMs: clock.wallMs() };
    logger.info('snapshot installed', { slot });
    this.deps.install(state);
    pruneSnapshots(storage);
  }

  receivePiece(piece: SnapshotPiece): void {
    this.fetch?.onPiece(piece);
  }

  serve(read: SnapshotRead): void {
    const { storage, member, messageBytesMax, send } = this.deps;
    for (const piece of readPieces(storage, member, read, messageBytesMax)) send(read.from, piece);
  }

  stop(): void {
    this.writer?.cancel();
    this.fetch?.cancel();
  }
}

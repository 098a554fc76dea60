/** When a member takes a snapshot, how it fetches one when it lags too far, and how it serves others. */
import type { MemberId, Slot, Zxid } from '../../../protocol/core/ids.ts';
import type { PlantedBugs } from '../../core/planted.ts';
import type { Clock, Logger, Storage } from '../../ports/actor.ts';
import type { CoordLog } from '../log/log.ts';
import { restoreInSteps } from '../log/restoration.ts';
import { keepNewest, SnapshotWriter } from '../log/snapshots.ts';
import { readPieces, SnapshotFetch } from '../log/transfer.ts';
import type { CoordBounds, CoordTiming } from '../options.ts';
import type { Paxos } from '../paxos/contract.ts';
import type { SnapshotPiece, SnapshotRead } from '../peers/member-messages.ts';
import type { ZnodeState, ZnodeStateFactory } from '../znodes/contract.ts';

export interface SnapshotKeeperOptions {
  readonly storage: Storage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly member: MemberId;
  readonly log: CoordLog;
  readonly paxos: Paxos;
  readonly znodes: ZnodeStateFactory;
  readonly planted: PlantedBugs | undefined;
  readonly bounds: CoordBounds;
  readonly timing: CoordTiming;
  /** Of the snapshot from which the state was restored at the start; 0 for none. */
  readonly snapshotSlot: Slot;
  readonly snapshotBytes: number;
  readonly messageBytesMax: number;
  readonly send: (to: MemberId, message: SnapshotRead | SnapshotPiece) => void;
  /** A snapshot of another member is on disk, and this is its state. */
  readonly install: (state: ZnodeState) => void;
}

/** Entries kept for members who lag: as long as they are less to send than the snapshot would be, within bounds. */
const KEPT_BYTES_MIN = 8 * 1024 * 1024;
const KEPT_BYTES_MAX = 64 * 1024 * 1024;

/**
 * A snapshot takes a good part of a member's time while it is written: under load it waits for so many times the
 * log that is enough in quiet times, or for those.
 */
const BUSY_FACTOR = 4;
/** While clients write, a snapshot pauses so many times as long as it works (decision 58). */
const PAUSE_BY_WORK = 3;
/** What took longer was no work, but a disk or a machine that stood still. */
const WORK_MS_MAX = 50;
/** So much log counts for an operation. */
const OPERATION_BYTES = 1024;
/** Less log than this in a second is quiet. */
const QUIET_BYTES_PER_SECOND = 1024 * 1024;

/** One that is whole and on disk. */
export interface SavedSnapshot {
  readonly zxid: Zxid;
  readonly savedAtMs: number;
}

export class SnapshotKeeper {
  /** Since the start of this member. */
  lastSaved: SavedSnapshot | undefined;
  private readonly options: SnapshotKeeperOptions;
  private writer: SnapshotWriter | undefined;
  private fetch: SnapshotFetch | undefined;
  private lastSlot: Slot;
  private lastBytes: number;
  /** Of the last snapshot; at first, of the state in which this member was started. */
  private lastZxid: Zxid | undefined;
  /** Of the log when the last snapshot was begun. */
  private logBytesThen = 0;
  /** How much log the last second or so has brought. */
  private isQuiet = true;
  private measuredAtMs: number;
  private measuredBytes: number;

  constructor(options: SnapshotKeeperOptions) {
    this.options = options;
    this.measuredAtMs = options.clock.monotonicMs();
    this.measuredBytes = options.log.bytesAppended;
    this.lastSlot = options.snapshotSlot;
    this.lastBytes = options.snapshotBytes;
  }

  /** This member is so far behind that only a snapshot helps: what it knows is of long ago. */
  get isFetching(): boolean {
    return this.fetch !== undefined;
  }

  /** After entries were applied, and from time to time. */
  consider(state: ZnodeState): void {
    this.measure();
    if (this.writer !== undefined || this.fetch !== undefined || state.slot === this.lastSlot)
      return;
    if (this.isDue(state, this.isQuiet ? 1 : BUSY_FACTOR)) this.take(state);
  }

  /** `factor`: times the log that is enough in quiet times. */
  private isDue(state: ZnodeState, factor: number): boolean {
    const { bounds, log } = this.options;
    this.lastZxid ??= state.zxid;
    const bytes = log.bytesAppended - this.logBytesThen;
    // A multi has one zxid, however much is in it.
    const operations = Math.max(state.zxid - this.lastZxid, bytes / OPERATION_BYTES);
    // The next start reads the snapshot and applies the log: a znode of the one costs it more than an operation of the other.
    const enough = Math.max(bounds.snapshotOperations, state.nodeCount / 2);
    // Long values are soon applied, but fill the disk.
    const enoughBytes = Math.max(bounds.snapshotLogBytes, this.lastBytes / 2);
    return (
      operations >= factor * enough ||
      bytes >= factor * enoughBytes ||
      state.slot - this.lastSlot >= bounds.snapshotSlots
    );
  }

  private measure(): void {
    const { clock, log } = this.options;
    const seconds = (clock.monotonicMs() - this.measuredAtMs) / 1000;
    const bytes = log.bytesAppended - this.measuredBytes;
    if (seconds < 1) {
      // A rush shows before its first second is over.
      if (bytes >= QUIET_BYTES_PER_SECOND) this.isQuiet = false;
      return;
    }
    this.isQuiet = bytes < seconds * QUIET_BYTES_PER_SECOND;
    this.measuredAtMs += seconds * 1000;
    this.measuredBytes += bytes;
  }

  private take(state: ZnodeState): void {
    const { storage, clock, log, paxos, logger } = this.options;
    this.logBytesThen = log.bytesAppended;
    this.lastSlot = state.slot;
    const { zxid } = state;
    this.lastZxid = zxid;
    this.writer = new SnapshotWriter({
      storage,
      clock,
      reader: state.snapshot(this.options.bounds.snapshotChunkBytes),
      promised: paxos.status().promised,
      clusterId: log.identity.clusterId,
      pauseMs: this.pausesFor(state),
      done: (slot, bytes) => {
        this.writer = undefined;
        this.lastBytes = bytes;
        this.lastSaved = { zxid, savedAtMs: clock.wallMs() };
        logger.info('snapshot saved', { slot, bytes });
        this.forget(slot);
      },
    });
    this.writer.start();
  }

  /** Long ones while writes come, unless the log has grown so far meanwhile that the next snapshot is due. */
  private pausesFor(state: ZnodeState): (tookMs: number) => number {
    const { timing } = this.options;
    let { slot } = state;
    return (tookMs) => {
      const yields = state.slot > slot && !this.isDue(state, BUSY_FACTOR);
      slot = state.slot;
      const pauseMs = yields ? PAUSE_BY_WORK * Math.min(tookMs, WORK_MS_MAX) : 0;
      return Math.max(timing.snapshotPauseMs, pauseMs);
    };
  }

  private forget(slot: Slot): void {
    const { storage, log, paxos } = this.options;
    const bytesMax = Math.min(Math.max(this.lastBytes, KEPT_BYTES_MIN), KEPT_BYTES_MAX);
    const forgottenUpTo = paxos.forgetUpTo(slot, bytesMax);
    log.forgetUpTo(Math.min(keepNewest(storage), forgottenUpTo) as Slot);
  }

  /** This member lags behind what `from` still has as entries. */
  wanted(from: MemberId, above: Slot): void {
    if (this.fetch !== undefined) return;
    const { storage, clock, logger, member, send, timing } = this.options;
    this.fetch = new SnapshotFetch({
      storage,
      clock,
      log: logger,
      member,
      from,
      above,
      send,
      timeoutMs: timing.transferTimeoutMs,
      restore: (name, slot) => restoreInSteps(this.options, name, slot),
      done: (fetched) => {
        this.fetch = undefined;
        if (fetched !== undefined) this.fetched(fetched.state);
      },
    });
    this.fetch.start();
  }

  private fetched(state: ZnodeState): void {
    const { storage, clock, log, paxos, logger } = this.options;
    const { slot, zxid } = state;
    if (slot <= paxos.status().decidedUpTo) return;
    this.writer?.cancel();
    this.writer = undefined;
    log.installed(slot);
    this.lastSlot = slot;
    this.lastZxid = zxid;
    this.logBytesThen = log.bytesAppended;
    this.lastSaved = { zxid, savedAtMs: clock.wallMs() };
    logger.info('snapshot installed', { slot });
    this.options.install(state);
    keepNewest(storage);
  }

  receivePiece(piece: SnapshotPiece): void {
    this.fetch?.take(piece);
  }

  serve(read: SnapshotRead): void {
    const { storage, member, messageBytesMax, send } = this.options;
    for (const piece of readPieces(storage, member, read, messageBytesMax)) send(read.from, piece);
  }

  stop(): void {
    this.writer?.cancel();
    this.fetch?.cancel();
  }
}

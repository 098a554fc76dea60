/**
 * A member's write-ahead log. Writes the records of one turn as one batch with one sync, and
 * reports when they are durable. One batch is in flight at a time; records that arrive meanwhile
 * share the next sync.
 *
 * A turn is one batch of the coord's inputs. A token is the number that the Paxos core gives to a
 * turn's records: it holds back the messages that depend on them until we report it as saved. The
 * log consists of segment files, and a segment is sealed when writing moves on to the next.
 */

import { isOlderMinorRelease } from '#protocol/core/cluster-version.ts';
import { assert, MesozooError } from '#protocol/core/errors.ts';
import type { Ballot, Slot } from '#protocol/core/ids.ts';
import type { Storage, StorageFailure } from '../../ports/actor.ts';
import type { LogRecord, Value } from '../paxos/model/contract.ts';
import { type Identity, type LogExtent, saveIdentity } from './identity.ts';
import { type RecordLocation, readValue } from './log-index.ts';
import { type DiskRecord, encodeRecords, recordBytes } from './records.ts';
import type { SegmentSummary } from './recovery.ts';
import { headRecord, segmentName, syncMarkerRecord, toDisk } from './segments.ts';

export interface CoordLogDeps {
  readonly storage: Storage;
  readonly identity: Identity;
  /** Segments found by recovery. Writing continues in a new segment. */
  readonly segments: readonly SegmentSummary[];
  /** Locations of the recovered entries that may be read again. */
  readonly index: ReadonlyMap<Slot, RecordLocation>;
  readonly promised: Ballot;
  readonly decidedUpTo: Slot;
  /** A segment is sealed at this size. */
  readonly segmentBytes: number;
  /**
   * Zeros written ahead of the records, so that most syncs need not update the file's length or
   * block map.
   */
  readonly preallocateBytes: number;
  /** Called, in order, for each token whose records are durable. */
  readonly saved: (token: number) => void;
  /** Called before a batch is written. Returns the function to call once it is synced. */
  readonly timeSync?: () => () => void;
}

/**
 * Preallocates for this many batches of the current size: between one and `PREALLOCATED_PIECES_MAX`
 * times `preallocateBytes`.
 */
const PREALLOCATED_BATCHES = 64;
const PREALLOCATED_PIECES_MAX = 16;

export class CoordLog {
  /**
   * Bytes of records since the snapshot that was restored at startup; used to schedule snapshots.
   * Recovered entries count, or each restart would postpone compaction.
   */
  bytesAppended = 0;
  private readonly deps: CoordLogDeps;
  private readonly storage: Storage;
  private currentIdentity: Identity;
  private readonly sealed: SegmentSummary[];
  private readonly index: Map<Slot, RecordLocation>;
  /**
   * The open segment. The file continues with zeros up to `preallocatedTo`. Undefined until the
   * first write of this process, which never appends to a recovered segment.
   */
  private current:
    | { number: number; bytes: number; preallocatedTo: number; maxSlot: Slot }
    | undefined;
  private promised: Ballot;
  private decidedUpTo: Slot;
  /** The commit index in the records already handed to the disk. */
  private writtenDecidedUpTo: Slot;
  private readonly zeros: Uint8Array;
  private waiting: DiskRecord[] = [];
  private waitingTokens: number[] = [];
  /**
   * Whether a waiting record needs a sync now. `decided` records alone can wait for the next batch.
   */
  private urgent = false;
  private inFlight = false;
  /**
   * Whether the last batch is not yet followed by a sync marker, which records how far the file is
   * synced. Without one, recovery would take damage in that batch for an interrupted write, and
   * would drop acknowledged records without noticing the loss.
   */
  private needsSyncMarker = false;

  constructor(deps: CoordLogDeps) {
    this.deps = deps;
    this.zeros = new Uint8Array(deps.preallocateBytes);
    this.storage = deps.storage;
    this.currentIdentity = deps.identity;
    this.sealed = [...deps.segments];
    this.index = new Map(deps.index);
    for (const { bytes } of deps.index.values()) this.bytesAppended += bytes;
    this.promised = deps.promised;
    this.decidedUpTo = deps.decidedUpTo;
    this.writtenDecidedUpTo = deps.decidedUpTo;
  }

  get identity(): Identity {
    return this.currentIdentity;
  }

  append(records: readonly LogRecord[], token: number | undefined): void {
    for (const record of records) {
      this.waiting.push(toDisk(record));
      if (record.kind === 'decided') this.decidedUpTo = record.slot;
      else this.urgent = true;
      if (record.kind !== 'decided' && record.ballot > this.promised) this.promised = record.ballot;
    }
    if (token !== undefined) this.waitingTokens.push(token);
  }

  /** Writes the waiting records. If a batch is in flight, they are written when it completes. */
  flush(): void {
    if (this.urgent && !this.inFlight) this.write();
  }

  /**
   * Called periodically. Writes leftover `decided` records, or else a sync marker that shows the
   * last batch to be synced.
   */
  flushLazily(): void {
    if (this.inFlight) return;
    if (this.waiting.length > 0 || this.waitingTokens.length > 0 || this.needsSyncMarker)
      this.write();
  }

  /** Stores the cluster id that a joining member has learned from its peers. */
  setClusterId(clusterId: string): void {
    this.replaceIdentity({ ...this.currentIdentity, clusterId });
  }

  /** Stores a finalized cluster version, unless the disk has it or a later one. */
  raiseClusterVersion(clusterVersion: string): void {
    if (isOlderMinorRelease(this.currentIdentity.clusterVersion, clusterVersion))
      this.replaceIdentity({ ...this.currentIdentity, clusterVersion });
  }

  /**
   * Called when a snapshot from a peer has replaced the tree. Our log ends before `slot`, and will
   * continue after it. The identity file records that the snapshot covers this gap.
   */
  onSnapshotInstalled(slot: Slot): void {
    this.decidedUpTo = Math.max(slot, this.decidedUpTo) as Slot;
    this.writtenDecidedUpTo = this.decidedUpTo;
    this.replaceIdentity(this.withExtent({ compactedUpTo: this.decidedUpTo }));
  }

  /**
   * Reads the value last accepted in a slot that is not compacted. Throws DISK_FAILED, LOG_DAMAGED.
   */
  read(slot: Slot): Value {
    return readValue(this.storage, this.index.get(slot), slot);
  }

  /** Log compaction: removes the oldest segments that hold nothing above the snapshot at `slot`. */
  compactUpTo(slot: Slot): void {
    for (const indexed of this.index.keys()) if (indexed <= slot) this.index.delete(indexed);
    let removed = 0;
    for (const segment of this.sealed) {
      if (segment.maxSlot > slot) break;
      removed += 1;
    }
    if (removed === 0) return;
    const obsolete = this.sealed.splice(0, removed);
    const first = obsolete[obsolete.length - 1]!.number + 1;
    const compactedUpTo = Math.max(slot, this.currentIdentity.log.compactedUpTo) as Slot;
    // The identity is saved first. If it still listed a removed segment after a crash, recovery
    // would report lost data.
    this.replaceIdentity(this.withExtent({ first, compactedUpTo }));
    for (const { number } of obsolete) this.storage.remove(segmentName(number), stopOnFailure);
  }

  private write(): void {
    if (this.current === undefined || this.current.bytes >= this.deps.segmentBytes) this.roll();
    const segment = this.current;
    assert(segment !== undefined, 'a batch needs a segment');
    const batch = [syncMarkerRecord(segment.bytes)].concat(this.waiting);
    const tokens = this.waitingTokens;
    this.writtenDecidedUpTo = this.decidedUpTo;
    this.needsSyncMarker = this.waiting.length > 0;
    this.waiting = [];
    this.waitingTokens = [];
    this.urgent = false;
    this.inFlight = true;
    const at = segment.bytes;
    for (const record of batch) {
      const bytes = recordBytes(record);
      // Only accepts have both: a sync marker's `slot` is an offset, and a `decided` record has no
      // ballot.
      if (record.ballot > 0 && record.slot > 0) {
        const slot = record.slot as Slot;
        this.index.set(slot, { segment: segment.number, offset: segment.bytes, bytes });
        if (slot > segment.maxSlot) segment.maxSlot = slot;
      }
      segment.bytes += bytes;
      this.bytesAppended += bytes;
    }
    const pieces = encodeRecords(segment.number, batch);
    if (segment.bytes > segment.preallocatedTo)
      pieces.push(...this.preallocate(segment, segment.bytes - at));
    const onSynced = this.deps.timeSync?.();
    this.storage.write(segmentName(segment.number), at, pieces, (failure) => {
      stopOnFailure(failure);
      onSynced?.();
      this.inFlight = false;
      for (const token of tokens) this.deps.saved(token);
      this.flush();
    });
  }

  /**
   * Returns the zeros to write (docs/design/storage.md#preallocated-segments). Never beyond the
   * sealing size: only the last segment may end with zeros, which recovery truncates.
   */
  private preallocate(
    segment: { readonly bytes: number; preallocatedTo: number },
    batchBytes: number,
  ): Uint8Array[] {
    const { segmentBytes, preallocateBytes } = this.deps;
    const pieces: Uint8Array[] = [];
    const targetBytes = Math.min(
      PREALLOCATED_BATCHES * batchBytes,
      PREALLOCATED_PIECES_MAX * preallocateBytes,
    );
    const targetEnd = segment.bytes + Math.max(preallocateBytes, targetBytes);
    // Round to whole pieces, which are whole disk blocks.
    const end = Math.min(Math.round(targetEnd / preallocateBytes) * preallocateBytes, segmentBytes);
    for (let at = segment.bytes; at < end; at += preallocateBytes)
      pieces.push(this.zeros.subarray(0, end - at));
    segment.preallocatedTo = Math.max(segment.bytes, end);
    return pieces;
  }

  /**
   * Starts a new segment. No batch is in flight, so the previous one is synced. The identity lists
   * the new segment once its head is on disk.
   */
  private roll(): void {
    assert(!this.inFlight, 'a segment is sealed between two batches');
    const previous = this.current ?? this.sealed[this.sealed.length - 1];
    if (this.current !== undefined) this.sealed.push(this.current);
    const number = (previous?.number ?? 0) + 1;
    const head = headRecord({
      clusterId: this.currentIdentity.clusterId,
      disk: this.currentIdentity.disk,
      promised: this.promised,
      // Excludes waiting records: a crash may leave the head without the following batch, which
      // must not look like data loss.
      decidedUpTo: this.writtenDecidedUpTo,
      previousBytes: previous?.bytes ?? 0,
    });
    const bytes = recordBytes(head);
    this.current = { number, bytes, preallocatedTo: bytes, maxSlot: 0 as Slot };
    this.storage.write(segmentName(number), 0, encodeRecords(number, [head]), stopOnFailure);
    const first = this.currentIdentity.log.first === 0 ? number : this.currentIdentity.log.first;
    this.replaceIdentity(this.withExtent({ first, last: number }));
  }

  private withExtent(change: Partial<LogExtent>): Identity {
    return { ...this.currentIdentity, log: { ...this.currentIdentity.log, ...change } };
  }

  private replaceIdentity(identity: Identity): void {
    this.currentIdentity = identity;
    saveIdentity(this.storage, identity, stopOnFailure);
  }
}

/**
 * A failed sync is never retried: the contents of the disk are unknown afterwards, so the member
 * stops.
 */
export function stopOnFailure(failure: StorageFailure | undefined): void {
  if (failure !== undefined) throw new MesozooError(failure.code, failure.message);
}

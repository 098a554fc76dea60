/**
 * Log recovery: reads the segments at startup, and distinguishes a torn tail from corruption.
 *
 * A torn tail is what a crash leaves of an unsynced batch. Nothing depended on it, so it is
 * truncated, as are preallocated zeros. It can only be at the end of the last segment, after the
 * offset in the last sync marker. Anything else that is unreadable had been synced, so the member
 * has lost promises or accepted values.
 */
import type { Ballot, Slot } from '#protocol/core/ids.ts';
import { NO_BALLOT, NO_SLOT } from '#protocol/core/ids.ts';
import type { Storage } from '../../ports/actor.ts';
import type { Value } from '../paxos/model/contract.ts';
import type { LogExtent } from './identity.ts';
import { stopOnFailure } from './log.ts';
import type { RecordLocation } from './log-index.ts';
import { type LocatedRecord, recordKinds, type Scan, scanRecords } from './records.ts';
import { fromDisk, readHead, segmentName, segmentNumber } from './segments.ts';

type LogStorage = Pick<Storage, 'list' | 'read' | 'remove' | 'truncate'>;

export interface AcceptedValue {
  readonly slot: Slot;
  readonly ballot: Ballot;
  readonly value: Value;
  readonly location: RecordLocation;
}

export interface SegmentSummary {
  readonly number: number;
  readonly bytes: number;
  /** Highest slot accepted in the segment; 0 for none. */
  readonly maxSlot: Slot;
}

export interface Damage {
  readonly segment: number;
  readonly reason: string;
}

export interface LogContent {
  /** Highest ballot of all readable records. */
  readonly promised: Ballot;
  /** The last readable accept of each slot, unless a damaged region may have held a later one. */
  readonly accepted: ReadonlyMap<Slot, AcceptedValue>;
  /** The highest recorded commit index. Slots below it may be unreadable. */
  readonly decidedUpTo: Slot;
  readonly segments: readonly SegmentSummary[];
  /** Damage that was not known before. */
  readonly damage: readonly Damage[];
  /** Bytes truncated from the last segment, not counting trailing zeros. */
  readonly tornBytes: number;
}

/**
 * Truncates a torn tail and syncs the rest, so that data in the page cache are not mistaken for
 * durable. Removes compacted segments that a crash has left behind.
 */
export function readLog(storage: LogStorage, extent: LogExtent): LogContent {
  const reader = new LogReader(storage, extent);
  reader.read();
  return reader;
}

class LogReader implements LogContent {
  promised: Ballot = NO_BALLOT;
  readonly accepted = new Map<Slot, AcceptedValue>();
  decidedUpTo: Slot = NO_SLOT;
  readonly segments: SegmentSummary[] = [];
  readonly damage: Damage[] = [];
  tornBytes = 0;
  private readonly storage: LogStorage;
  private readonly extent: LogExtent;
  /** Length of the previous segment, which must match the next segment's head. */
  private lengthBefore: { readonly number: number; readonly bytes: number } | undefined;

  constructor(storage: LogStorage, extent: LogExtent) {
    this.storage = storage;
    this.extent = extent;
  }

  read(): void {
    const found = new Set<number>();
    for (const { name } of this.storage.list()) {
      const number = segmentNumber(name);
      if (number === undefined) continue;
      if (number >= this.extent.first) found.add(number);
      else this.storage.remove(name, stopOnFailure);
    }
    const last = Math.max(this.extent.last, ...found);
    for (let number = Math.max(1, this.extent.first); number <= last; number++) {
      if (found.has(number)) this.readSegment(number, number === last);
      else {
        // A gap counts once, at its end, because a stray file's number may have ten digits.
        number = Math.min(last + 1, ...[...found].filter((each) => each > number)) - 1;
        this.handleDamage(number, 'the segment is missing');
      }
    }
  }

  private readSegment(number: number, isLast: boolean): void {
    const name = segmentName(number);
    const bytes = this.storage.read(name);
    const scan = scanRecords(bytes, number);
    this.checkLengthBefore(number, scan.records[0]);
    // The identity lists this segment, so its head was synced, and an empty file has lost data.
    // `checkLengthBefore` may miss that: it needs the next segment's head, which a crash may have
    // torn.
    if (number === this.extent.last && bytes.length < syncedUpTo(number, scan, this.extent)) {
      this.handleDamage(number, 'the segment is empty');
    }
    const keptBytes = isLast ? this.cutTornTail(number, bytes, scan) : bytes.length;
    const damage = scan.damage.filter(({ from }) => from < keptBytes);
    const handleDamageBefore = (offset: number) => {
      for (let next = damage[0]; next !== undefined && next.from < offset; next = damage[0]) {
        this.handleDamage(number, `bytes ${next.from} to ${next.to} are not readable`);
        damage.shift();
      }
    };
    let maxSlot = NO_SLOT;
    for (const record of scan.records) {
      if (record.end > keptBytes) break;
      handleDamageBefore(record.offset);
      this.replay(number, record);
      const accepts = record.kind !== recordKinds.decided && fromDisk(record)?.kind === 'accept';
      if (accepts && record.slot > maxSlot) maxSlot = record.slot as Slot;
    }
    handleDamageBefore(keptBytes);
    this.segments.push({ number, bytes: keptBytes, maxSlot });
    this.lengthBefore = { number, bytes: keptBytes };
  }

  /** Detects a sealed segment that was truncated exactly at a record boundary. */
  private checkLengthBefore(number: number, first: LocatedRecord | undefined): void {
    if (first?.kind !== recordKinds.segmentHead || this.lengthBefore?.number !== number - 1) return;
    const { previousBytes } = readHead(first);
    if (this.lengthBefore.bytes < previousBytes) {
      this.handleDamage(
        number - 1,
        `the segment has ${this.lengthBefore.bytes} bytes of ${previousBytes}`,
      );
    }
  }

  /** Returns how many bytes are kept. */
  private cutTornTail(number: number, bytes: Uint8Array, scan: Scan): number {
    const synced = syncedUpTo(number, scan, this.extent);
    const torn = scan.damage.find(({ from }) => from >= synced);
    const kept = torn?.from ?? bytes.length;
    // The zeros at the end were preallocated, and are not worth reporting.
    this.tornBytes = bytes.findLastIndex((byte, index) => byte !== 0 || index < kept) + 1 - kept;
    this.storage.truncate(segmentName(number), kept, Math.min(synced, kept));
    return kept;
  }

  private replay(segment: number, record: LocatedRecord): void {
    if (record.ballot > this.promised) this.promised = record.ballot as Ballot;
    if (record.kind === recordKinds.segmentHead) {
      const head = readHead(record);
      if (head.decidedUpTo > this.decidedUpTo) this.decidedUpTo = head.decidedUpTo;
    }
    const read = fromDisk(record);
    if (read?.kind === 'accept') {
      const location = { segment, offset: record.offset, bytes: record.end - record.offset };
      this.accepted.set(read.slot, { ...read, location });
    }
    if (read?.kind === 'decided' && read.slot > this.decidedUpTo) this.decidedUpTo = read.slot;
  }

  /**
   * A lost accept may have replaced one that was read earlier, and a later commit index may refer
   * to the lost one. So all entries not known to be decided before the damage are discarded, at
   * this and every later startup, and fetched again.
   */
  private handleDamage(segment: number, reason: string): void {
    for (const slot of this.accepted.keys()) {
      if (slot > this.decidedUpTo) this.accepted.delete(slot);
    }
    // A damaged segment stays on disk until it is compacted. If every start reported it again, the
    // member would get a new disk id, and lose its vote, each time.
    if (segment > this.extent.damageKnownUpTo) this.damage.push({ segment, reason });
  }
}

/** The offset up to which the segment's sync markers and the identity show it to be synced. */
function syncedUpTo(number: number, scan: Scan, extent: LogExtent): number {
  let synced = 0;
  for (const record of scan.records) {
    if (record.kind === recordKinds.syncMarker && record.slot > synced) synced = record.slot;
  }
  if (synced > 0 || number > extent.last) return synced;
  // The identity lists a segment only after its head is synced, so the file cannot be empty.
  return 1;
}

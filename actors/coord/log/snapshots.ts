/**
 * Snapshot files `snapshot-<slot>`: the state machine at one slot, as checksummed chunks between a
 * head and an end record with count and digest. A file gets its final name only when it is complete
 * and synced.
 */

import { crc32 } from 'node:zlib';
import { anyText, integer, tuple } from '#protocol/core/checks.ts';
import { pack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { assertFormat, formatVersions } from '#protocol/core/formats.ts';
import type { Ballot, Slot } from '#protocol/core/ids.ts';
import type {
  AtomicFileWriter,
  Clock,
  SaveCallback,
  Storage,
  StorageFailure,
  Timer,
} from '../../ports/actor.ts';
import type { SnapshotReader } from '../znodes/model/contract.ts';
import { stopOnFailure } from './log.ts';
import {
  type DiskRecord,
  encodeRecords,
  HEADER_BYTES,
  type LocatedRecord,
  recordAt,
  recordKinds,
  unpackPayload,
} from './records.ts';

/** A chunk is produced in one turn, during which clients wait. */
export const SNAPSHOT_CHUNK_BYTES = 256 * 1024;
/** Two, so that the older snapshot and the log after it can replace a damaged newest one. */
const SNAPSHOTS_KEPT = 2;

export const FETCHED_FILE = 'snapshot.fetched';

export function snapshotName(slot: Slot): string {
  return `snapshot-${String(slot).padStart(16, '0')}`;
}

export interface SnapshotFile {
  readonly slot: Slot;
  readonly bytes: number;
}

/** Ascending by slot. */
export function listSnapshots(storage: Storage): SnapshotFile[] {
  const files: SnapshotFile[] = [];
  for (const { name, bytes } of storage.list()) {
    const digits = /^snapshot-(\d{16})$/.exec(name)?.[1];
    if (digits !== undefined) files.push({ slot: Number(digits) as Slot, bytes });
  }
  return files.sort((one, other) => one.slot - other.slot);
}

/** Removes the file of an interrupted snapshot transfer. */
export function removePartialSnapshot(storage: Storage): void {
  storage.remove(FETCHED_FILE, stopOnFailure);
}

/**
 * Removes old snapshots. Returns the slot of the oldest one kept; the log up to there may be
 * compacted.
 */
export function pruneSnapshots(storage: Storage): Slot {
  const files = listSnapshots(storage);
  const kept = files.slice(-SNAPSHOTS_KEPT);
  for (const { slot } of files.slice(0, files.length - kept.length)) {
    storage.remove(snapshotName(slot), stopOnFailure);
  }
  // With only one snapshot the whole log is kept, in case the snapshot turns out to be damaged.
  return kept.length < SNAPSHOTS_KEPT ? (0 as Slot) : kept[0]!.slot;
}

/**
 * Checksum over all chunks in order. Each chunk has its own; this one detects missing, reordered or
 * foreign chunks.
 */
class CrcDigest {
  private value = 0;

  update(chunk: Uint8Array): void {
    this.value = crc32(chunk, this.value);
  }

  text(): string {
    return this.value.toString(16).padStart(8, '0');
  }
}

export interface SnapshotWriterOptions {
  readonly storage: Storage;
  readonly clock: Clock;
  readonly reader: SnapshotReader;
  readonly promised: Ballot;
  readonly clusterId: string;
  /**
   * Returns the pause before the next chunk, given how long the last one took to produce and write.
   */
  readonly pauseMs: (workMs: number) => number;
  readonly done: (slot: Slot, bytes: number) => void;
  /** Default: throw, which stops the coord. */
  readonly onFailure?: SaveCallback;
}

/** Writes one snapshot a chunk at a time, while the state keeps changing. */
export class SnapshotWriter {
  private readonly options: SnapshotWriterOptions;
  private readonly slot: Slot;
  private readonly digest = new CrcDigest();
  /** Undefined once the file is finished or abandoned. */
  private file: AtomicFileWriter | undefined;
  private chunks = 0;
  private bytes = 0;
  private timer: Timer | undefined;
  private cancelled = false;

  constructor(options: SnapshotWriterOptions) {
    this.options = options;
    this.slot = options.reader.slot;
  }

  start(): void {
    const { storage, promised, clusterId } = this.options;
    this.file = storage.createAtomic(snapshotName(this.slot));
    this.write(
      {
        kind: recordKinds.snapshotHead,
        slot: this.slot,
        ballot: promised,
        payload: pack([formatVersions.coordFiles, clusterId]),
      },
      () => this.step(),
    );
  }

  /** A file that is already complete still gets its name, but `done` is not called. */
  cancel(): void {
    this.cancelled = true;
    this.timer?.cancel();
    this.options.reader.cancel();
    this.file?.abandon();
    this.file = undefined;
  }

  private fail(failure: StorageFailure): void {
    (this.options.onFailure ?? stopOnFailure)(failure);
    this.cancel();
  }

  private step(): void {
    const { clock, reader, pauseMs } = this.options;
    const startedMs = clock.monotonicMs();
    const chunk = reader.next();
    if (chunk === undefined) {
      this.finish();
      return;
    }
    this.digest.update(chunk);
    this.chunks += 1;
    const record = {
      kind: recordKinds.snapshotChunk,
      slot: this.slot,
      ballot: 0,
      payload: chunk,
    };
    this.write(record, () => {
      this.timer = clock.after(pauseMs(clock.monotonicMs() - startedMs), () => this.step());
    });
  }

  private finish(): void {
    const record = {
      kind: recordKinds.snapshotEnd,
      slot: this.slot,
      ballot: 0,
      payload: pack([this.chunks, this.digest.text()]),
    };
    this.write(record, () => {
      this.file?.finish((failure) => {
        if (failure) this.fail(failure);
        if (!this.cancelled) this.options.done(this.slot, this.bytes);
      });
      this.file = undefined;
    });
  }

  private write(record: DiskRecord, onWritten: () => void): void {
    const pieces = encodeRecords(fileNumber(this.slot), [record]);
    for (const piece of pieces) this.bytes += piece.length;
    this.file?.append(pieces, (failure) => {
      if (failure) this.fail(failure);
      // A cancelled reader returns no more chunks, which must not be mistaken for the end of the
      // snapshot.
      if (!this.cancelled) onWritten();
    });
  }
}

export interface SnapshotHead {
  readonly slot: Slot;
  readonly promised: Ballot;
  readonly clusterId: string;
}

/**
 * Yields the chunks of a snapshot as read-only views, and returns its head. Throws LOG_DAMAGED
 * unless the file is a complete and valid snapshot at `slot`, which is certain only at the end.
 */
export function* snapshotChunks(
  storage: Storage,
  name: string,
  slot: Slot,
): Generator<Uint8Array, SnapshotHead> {
  const digest = new CrcDigest();
  let head: SnapshotHead | undefined;
  let chunks = 0;
  for (const record of snapshotRecords(storage, name, slot)) {
    if (record.kind === recordKinds.snapshotHead) {
      const [format] = unpackPayload(record, tuple(integer()));
      assertFormat('coordFiles', format, `the snapshot "${name}"`);
      const [, clusterId] = unpackPayload(record, tuple(integer(), anyText));
      head = { slot, promised: record.ballot as Ballot, clusterId };
    } else if (record.kind === recordKinds.snapshotChunk) {
      digest.update(record.payload);
      chunks += 1;
      yield record.payload;
    } else if (record.kind === recordKinds.snapshotEnd && head !== undefined) {
      const [count, expected] = unpackPayload(record, tuple(integer(), anyText));
      if (count !== chunks || expected !== digest.text()) {
        throw snapshotDamaged(name, 'count or digest differ from its end record');
      }
      return head;
    } else {
      throw snapshotDamaged(name, 'its records are not in order');
    }
  }
  throw snapshotDamaged(name, 'it has no end record');
}

/** Reads in windows, because the file and the restored tree may not fit into memory together. */
function* snapshotRecords(storage: Storage, name: string, slot: Slot): Generator<LocatedRecord> {
  const size = storage.list().find((file) => file.name === name)?.bytes ?? 0;
  const windowBytes = 4 * (HEADER_BYTES + SNAPSHOT_CHUNK_BYTES);
  let start = 0;
  let window = storage.read(name, 0, Math.min(windowBytes, size));
  let offset = 0;
  while (start + offset < size) {
    let record = recordAt(window, offset, fileNumber(slot));
    // The record may only be cut off by the end of the window. It counts as damaged if it is still
    // unreadable in a window that starts with it.
    if (record === undefined && offset > 0) {
      start += offset;
      offset = 0;
      window = storage.read(name, start, Math.min(windowBytes, size - start));
      record = recordAt(window, 0, fileNumber(slot));
    }
    if (record === undefined || record.slot !== slot) {
      throw snapshotDamaged(name, `byte ${start + offset} is not readable`);
    }
    yield record;
    offset = record.end;
  }
}

/** Each record names its file in 32 bits, so that a stale block of another file is rejected. */
function fileNumber(slot: Slot): number {
  return slot % 2 ** 32;
}

export function snapshotDamaged(name: string, reason: string): MesozooError {
  return new MesozooError('LOG_DAMAGED', `the snapshot "${name}" is damaged: ${reason}`);
}

/**
 * The log is a sequence of segment files `log-<number>`.
 *
 * A segment starts with a head, which repeats the promise and records the final length of the
 * previous segment. Each batch starts with a sync marker: the offset up to which the file had been
 * synced when the batch was written. Unreadable bytes before a marker, or in a sealed segment, are
 * therefore corruption and not a torn tail.
 */

import { anyText, integer, tuple } from '#protocol/core/checks.ts';
import { pack } from '#protocol/core/codec.ts';
import type { Ballot, DiskId, Slot } from '#protocol/core/ids.ts';
import type { LogRecord, Value } from '../paxos/model/contract.ts';
import { isConfiguration } from './identity.ts';
import { type DiskRecord, NO_PAYLOAD, recordKinds, unpackPayload } from './records.ts';

export interface SegmentHead {
  readonly clusterId: string;
  readonly disk: DiskId;
  readonly promised: Ballot;
  readonly decidedUpTo: Slot;
  /** Length of the previous segment, all of it synced; 0 for the first segment. */
  readonly previousBytes: number;
}

export function segmentName(number: number): string {
  return `log-${String(number).padStart(10, '0')}`;
}

export function segmentNumber(name: string): number | undefined {
  const digits = /^log-(\d{10})$/.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

export function headRecord(head: SegmentHead): DiskRecord {
  return {
    kind: recordKinds.segmentHead,
    slot: head.decidedUpTo,
    ballot: head.promised,
    payload: pack([head.clusterId, head.disk, head.previousBytes]),
  };
}

export function readHead(record: DiskRecord): SegmentHead {
  const [clusterId, disk, previousBytes] = unpackPayload(
    record,
    tuple(anyText, anyText, integer()),
  );
  return {
    clusterId,
    disk: disk as DiskId,
    promised: record.ballot as Ballot,
    decidedUpTo: record.slot as Slot,
    previousBytes,
  };
}

export function syncMarkerRecord(syncedUpTo: number): DiskRecord {
  return { kind: recordKinds.syncMarker, slot: syncedUpTo, ballot: 0, payload: NO_PAYLOAD };
}

export function toDisk(record: LogRecord): DiskRecord {
  switch (record.kind) {
    case 'promise':
      return { kind: recordKinds.promise, slot: 0, ballot: record.ballot, payload: NO_PAYLOAD };
    case 'decided':
      return { kind: recordKinds.decided, slot: record.slot, ballot: 0, payload: NO_PAYLOAD };
    case 'accept': {
      const { kind, payload } = valueToDisk(record.value);
      return { kind, slot: record.slot, ballot: record.ballot, payload };
    }
    default:
      return record satisfies never;
  }
}

function valueToDisk(value: Value): Pick<DiskRecord, 'kind' | 'payload'> {
  switch (value.kind) {
    case 'entry':
      return { kind: recordKinds.entry, payload: value.bytes };
    case 'noop':
      return { kind: recordKinds.noop, payload: NO_PAYLOAD };
    case 'configuration':
      return { kind: recordKinds.configuration, payload: pack(value.configuration) };
    default:
      return value satisfies never;
  }
}

/** Returns undefined for segment heads and sync markers. */
export function fromDisk(record: DiskRecord): LogRecord | undefined {
  const slot = record.slot as Slot;
  const ballot = record.ballot as Ballot;
  switch (record.kind) {
    case recordKinds.promise:
      return { kind: 'promise', ballot };
    case recordKinds.decided:
      return { kind: 'decided', slot };
    case recordKinds.entry:
      return { kind: 'accept', slot, ballot, value: { kind: 'entry', bytes: record.payload } };
    case recordKinds.noop:
      return { kind: 'accept', slot, ballot, value: { kind: 'noop' } };
    case recordKinds.configuration: {
      const configuration = unpackPayload(record, isConfiguration);
      return { kind: 'accept', slot, ballot, value: { kind: 'configuration', configuration } };
    }
    default:
      return undefined;
  }
}

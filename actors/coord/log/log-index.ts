/** Log index: the location on disk of each slot's last accept record. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Slot } from '#protocol/core/ids.ts';
import type { Storage } from '../../ports/actor.ts';
import type { Value } from '../paxos/model/contract.ts';
import { recordAt } from './records.ts';
import { fromDisk, segmentName } from './segments.ts';

export interface RecordLocation {
  readonly segment: number;
  readonly offset: number;
  readonly bytes: number;
}

/** Throws DISK_FAILED, or LOG_DAMAGED if the location holds no valid record of that slot. */
export function readValue(
  storage: Storage,
  location: RecordLocation | undefined,
  slot: Slot,
): Value {
  const record = location === undefined ? undefined : readRecord(storage, location);
  const read = record === undefined ? undefined : fromDisk(record);
  if (read?.kind !== 'accept' || read.slot !== slot)
    throw new MesozooError('LOG_DAMAGED', `slot ${slot} of the log can no longer be read`);
  return read.value;
}

function readRecord(storage: Storage, { segment, offset, bytes }: RecordLocation) {
  return recordAt(storage.read(segmentName(segment), offset, bytes), 0, segment);
}

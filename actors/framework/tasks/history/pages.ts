/** Reads the pages in which one replica of the history sends its records to another. */

import {
  type BlockRecord,
  estimateRecordBytes,
  type HistoryRecord,
  type HistoryStore,
  isBlockId,
} from '#actors/ports/history-store.ts';
import { limits } from '#protocol/core/limits.ts';

const PAGE_RECORDS = 500;

export interface Page {
  readonly records: HistoryRecord[];
  readonly blocks: BlockRecord[];
  /** The serial at which the page ends, if the epoch has more. */
  readonly upTo: number | undefined;
}

/** Throws NO_HISTORY. */
export function readPage(
  store: HistoryStore,
  epoch: number,
  after: number,
  isOmitted: (id: string) => boolean,
): Page {
  const ids = store.after(epoch, after, PAGE_RECORDS);
  const records: HistoryRecord[] = [];
  const blocks: BlockRecord[] = [];
  let bytes = 0;
  let upTo = after;
  for (const id of ids) {
    if (isOmitted(id)) continue;
    const record = isBlockId(id) ? store.getBlock(id) : store.get(id);
    // A concurrent write has removed or replaced the record.
    if (record?.epoch !== epoch) continue;
    const isBlock = 'header' in record;
    bytes += isBlock
      ? record.header.length + record.keys.length + record.data.length
      : estimateRecordBytes(record);
    if (bytes > limits.pageBytes && upTo > after) return { records, blocks, upTo };
    if (isBlock) blocks.push(record);
    else records.push(record);
    upTo = record.serial;
  }
  return { records, blocks, upTo: ids.length === PAGE_RECORDS ? upTo : undefined };
}

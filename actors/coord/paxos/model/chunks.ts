/**
 * Splits entries into chunks that each fit into a message. Returns at least one chunk, which is
 * empty only if there are no entries. Reads at most one entry beyond `chunksMax` chunks.
 */

import { valueBytes } from './log-view.ts';
import type { ReportedEntry } from './messages.ts';

/** Reserved for type, sender, ballots, slots and disk id. */
const ENVELOPE_BYTES = 512;

export function splitIntoChunks(
  entries: Iterable<ReportedEntry>,
  messageBytesMax: number,
  chunksMax = Number.POSITIVE_INFINITY,
): readonly (readonly ReportedEntry[])[] {
  const chunks: ReportedEntry[][] = [[]];
  let bytes = ENVELOPE_BYTES;
  for (const entry of entries) {
    const size = reportedBytes(entry);
    if (bytes + size > messageBytesMax && chunks.at(-1)!.length > 0) {
      if (chunks.length === chunksMax) break;
      chunks.push([]);
      bytes = ENVELOPE_BYTES;
    }
    chunks.at(-1)!.push(entry);
    bytes += size;
  }
  return chunks;
}

export function reportedBytes(entry: ReportedEntry): number {
  return entry.value === undefined ? 24 : valueBytes(entry.value);
}

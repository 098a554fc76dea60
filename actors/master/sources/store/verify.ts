/** Checks that a source is valid and complete. It reads only the directories that no earlier check has. */
import type { SourceName } from '#actors/ports/source-store.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  type FileContent,
  getChunkBytes,
  type ObjectHash,
  refuseSource,
} from '#protocol/sources/objects.ts';
import { readDirectory, requireWithinLimits, type SourceTotals } from '#protocol/sources/tree.ts';
import type { PackIndex } from './pack-index.ts';

/** `missing` has at most the hashes of one request. Throws BAD_REQUEST or PAYLOAD_TOO_LARGE. */
export function verifySource(
  index: PackIndex,
  { owner, id }: SourceName,
): SourceTotals | { readonly missing: readonly ObjectHash[] } {
  const missing = new Set<ObjectHash>();
  /** The sum of all that was visited. It bounds the work for a tree that repeats its directories. */
  const seen = { files: 0, directories: 0, bytes: 0, pathBytes: 0 };
  const read = (hash: ObjectHash) => index.read(owner, hash);

  const hasChunks = ({ size, chunks }: FileContent): boolean => {
    let hasAll = true;
    for (const [at, hash] of chunks.entries()) {
      const chunk = index.find(owner, hash);
      if (chunk === undefined) {
        missing.add(hash);
        hasAll = false;
      } else if (!chunk.isChunk || chunk.bytes !== 1 + getChunkBytes(size, at))
        throw refuseSource('a chunk does not have the size that follows from its file');
    }
    return hasAll;
  };

  /** `prefixBytes` is the length of the directory's path, with its last slash. */
  const visit = (hash: ObjectHash, prefixBytes: number): SourceTotals | undefined => {
    const known = index.byOwner.get(owner)?.totals.get(hash);
    if (known !== undefined || missing.size >= limits.sourceHashesPerRequest) return known;
    const found = readDirectory(hash, read);
    if ('missing' in found) {
      for (const one of found.missing) missing.add(one);
      return undefined;
    }
    const totals = { files: 0, directories: 0, bytes: 0, pathBytes: 0 };
    let isComplete = true;
    for (const entry of found.entries) {
      const nameBytes = Buffer.byteLength(entry.name);
      for (const sum of [totals, seen]) {
        sum[entry.kind === 'directory' ? 'directories' : 'files'] += 1;
        if (entry.kind === 'file') sum.bytes += entry.size;
      }
      seen.pathBytes = Math.max(seen.pathBytes, prefixBytes + nameBytes);
      requireWithinLimits(seen);
      totals.pathBytes = Math.max(totals.pathBytes, nameBytes);
      if (entry.kind === 'file' && !hasChunks(entry)) isComplete = false;
      if (entry.kind !== 'directory') continue;
      const below = visit(entry.hash, prefixBytes + nameBytes + 1);
      if (below === undefined) isComplete = false;
      else if (below.pathBytes > 0) {
        totals.files += below.files;
        totals.directories += below.directories;
        totals.bytes += below.bytes;
        totals.pathBytes = Math.max(totals.pathBytes, nameBytes + 1 + below.pathBytes);
      }
    }
    requireWithinLimits(totals);
    if (!isComplete) return undefined;
    index.byOwner.get(owner)?.totals.set(hash, totals);
    return totals;
  };

  const damagedBefore = index.unreadable.size;
  const totals = visit(id, 0);
  if (index.unreadable.size > damagedBefore) {
    // The damaged pack may have had objects that were counted as present earlier in this check.
    index.byOwner.get(owner)?.totals.clear();
    return verifySource(index, { owner, id });
  }
  return totals ?? { missing: [...missing].slice(0, limits.sourceHashesPerRequest) };
}

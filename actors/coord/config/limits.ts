/** Sizes and thresholds of a coord, with their defaults. */
import { limits } from '#protocol/core/limits.ts';
import { SNAPSHOT_CHUNK_BYTES } from '../log/snapshots.ts';

export interface CoordLimits {
  /** A log segment is sealed at this size. */
  readonly segmentBytes: number;
  /** Unit in which a segment is preallocated with zeros; a multiple of the disk's block size. */
  readonly preallocateBytes: number;
  /**
   * A snapshot is taken after this many slots, or operations (at least half the number of znodes),
   * or bytes of log (at least half the size of the last snapshot). Under load the thresholds for
   * operations and bytes are four times as high. One is also taken after a week.
   */
  readonly snapshotSlots: number;
  readonly snapshotOperations: number;
  readonly snapshotLogBytes: number;
  /** Bytes of a snapshot that are written, or restored, in one turn. */
  readonly snapshotChunkBytes: number;
  readonly slotsInFlight: number;
  /** With this many slots in flight, a small batch is delayed until it has grown. */
  readonly slotsBeforeBatching: number;
  /** A batch of this many operations is never delayed. */
  readonly fullBatchOperations: number;
  /** Group commit waits for other writers only if at least this many operations were in flight. */
  readonly concurrentWritersMin: number;
  /** Entries that the Paxos core keeps below the snapshot, for members that lag slightly. */
  readonly keptSlots: number;
  /** Bytes of decided values cached in memory; the rest is read from the log on disk. */
  readonly memoryBytes: number;
  /** Estimated cpu time of the requests, and of the operations, that one turn handles. */
  readonly workSliceUs: number;
  /** The number of sessions that the holders' shares are parts of. */
  readonly sessions: number;
}

export const defaultLimits: CoordLimits = {
  segmentBytes: 32 * 1024 * 1024,
  preallocateBytes: 256 * 1024,
  snapshotSlots: 100_000,
  snapshotOperations: 50_000,
  snapshotLogBytes: 64 * 1024 * 1024,
  snapshotChunkBytes: SNAPSHOT_CHUNK_BYTES,
  slotsInFlight: limits.slotsInFlight,
  slotsBeforeBatching: 4,
  fullBatchOperations: 256,
  concurrentWritersMin: 16,
  keptSlots: 4096,
  memoryBytes: 256 * 1024,
  workSliceUs: 15_000,
  sessions: limits.sessions,
};

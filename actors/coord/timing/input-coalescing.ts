/**
 * Decides how long a coord leaves its sockets unread after a turn
 * (docs/design/storage.md#input-coalescing). Most clients send each write separately, and a turn
 * for each one costs several times as much as the write itself.
 */
import { defaultLimits } from '../config/limits.ts';

const MANY_WRITES = defaultLimits.concurrentWritersMin;
/** Less than a write takes, so the writes in flight keep the quorum busy during the pause. */
const PAUSE_MS_PER_WRITE = 0.02;
const PAUSE_MS_MAX = 2;

export class InputCoalescer {
  /** Writes since the last turn with other work. A pause would only delay a reader. */
  private consecutiveWrites = 0;

  /** Takes the turn's new writes, and all of this member's that are unanswered. */
  nextPauseMs(newWrites: number, writesInFlight: number, hasOtherWork: boolean): number {
    this.consecutiveWrites = hasOtherWork ? 0 : this.consecutiveWrites + newWrites;
    const isSmallBatch = newWrites > 0 && newWrites < MANY_WRITES;
    if (!isSmallBatch || Math.min(this.consecutiveWrites, writesInFlight) < MANY_WRITES) return 0;
    return Math.min(PAUSE_MS_PER_WRITE * writesInFlight, PAUSE_MS_MAX);
  }
}

/**
 * Tombstones: the ids of attempts that are completed and acknowledged, or were abandoned before
 * their launch arrived. A launch for one of them is rejected. Without that, a launch that was
 * delayed or repeated would run an attempt that we have forgotten a second time. Only the newest
 * are kept, more in memory than on disk.
 */
import type { AttemptId } from '#protocol/core/ids.ts';
import type { Journal } from '../checkpoint/journal.ts';
import type { JournalRecord } from '../checkpoint/records.ts';

const KEPT_MAX = 10_000;
const KEPT_ON_DISK = 1000;

export class Tombstones {
  private readonly journal: Journal;
  private readonly ids = new Set<AttemptId>();
  private unsaved: AttemptId[] = [];

  constructor(journal: Journal) {
    this.journal = journal;
  }

  has(attemptId: AttemptId): boolean {
    return this.ids.has(attemptId);
  }

  add(attemptId: AttemptId): void {
    this.remember(attemptId);
    this.unsaved.push(attemptId);
  }

  /** Restores the tombstones that the previous agent process checkpointed. */
  restore(attemptIds: readonly AttemptId[]): void {
    for (const attemptId of attemptIds) this.remember(attemptId);
  }

  /** Must be called before the journal's commit. */
  endTurn(): void {
    if (this.unsaved.length === 0) return;
    this.journal.add({ kind: 'forgotten', attemptIds: this.unsaved });
    this.unsaved = [];
  }

  record(): JournalRecord {
    return { kind: 'forgotten', attemptIds: [...this.ids].slice(-KEPT_ON_DISK) };
  }

  private remember(attemptId: AttemptId): void {
    this.ids.add(attemptId);
    if (this.ids.size <= KEPT_MAX) return;
    const [oldest] = this.ids;
    if (oldest !== undefined) this.ids.delete(oldest);
  }
}

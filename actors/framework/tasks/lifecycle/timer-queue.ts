/** A timer queue with at most one deadline per item. Polling it is O(1) while nothing is due. */
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
export class TimerQueue<Item> {
  private readonly times = new Map<Item, number>();
  /** A lower bound on the earliest deadline. */
  private nextMs = Number.POSITIVE_INFINITY;

  /** Sets the item's deadline; undefined cancels it. */
  set(item: Item, atMs: number | undefined): void {
    if (atMs === undefined) this.times.delete(item);
    else {
      this.times.set(item, atMs);
      this.nextMs = Math.min(this.nextMs, atMs);
    }
  }

  /**
   * Removes the due items and calls `due` for one per step. Deadlines may be set or cancelled
   * meanwhile.
   */
  *fireDue(nowMs: number, due: (item: Item) => void): Steps<void> {
    if (nowMs < this.nextMs) return;
    this.nextMs = Number.POSITIVE_INFINITY;
    for (const [item, atMs] of this.times)
      if (atMs > nowMs) this.nextMs = Math.min(this.nextMs, atMs);
      else {
        this.times.delete(item);
        due(item);
        yield;
      }
  }
}

/**
 * The calls and returns of a history in time order, as a doubly linked list. The search lifts an
 * operation out when it linearizes it, and puts it back when it backtracks (Wing & Gong 1993, as in
 * Lowe 2017).
 */
import { isUnknown, type Operation } from './history.ts';

export interface TimelineEntry {
  readonly operation: Operation;
  /** Index of the operation in the history. */
  readonly index: number;
  /** The matching return of a call, if it has one. */
  readonly end: TimelineEntry | undefined;
  readonly isCall: boolean;
  previous: TimelineEntry | undefined;
  next: TimelineEntry | undefined;
}

export class Timeline {
  /** Sentinel before the first entry. */
  private readonly head: { next: TimelineEntry | undefined } = { next: undefined };

  constructor(operations: readonly Operation[]) {
    const timed: { atMs: number; entry: TimelineEntry }[] = [];
    operations.forEach((operation, index) => {
      const common = { operation, index, previous: undefined, next: undefined };
      // An unknown write has no return, because it may take effect at any later time.
      const end: TimelineEntry | undefined = isUnknown(operation)
        ? undefined
        : { ...common, end: undefined, isCall: false };
      timed.push({ atMs: operation.invokedMs, entry: { ...common, end, isCall: true } });
      if (end !== undefined) timed.push({ atMs: operation.returnedMs, entry: end });
    });
    // Entries with equal timestamps count as concurrent, so calls sort first.
    timed.sort((a, b) => a.atMs - b.atMs || Number(b.entry.isCall) - Number(a.entry.isCall));
    let last: TimelineEntry | undefined;
    for (const { entry } of timed) {
      this.link(last, entry);
      last = entry;
    }
  }

  get first(): TimelineEntry | undefined {
    return this.head.next;
  }

  lift(call: TimelineEntry): void {
    this.cut(call);
    if (call.end !== undefined) this.cut(call.end);
  }

  /** Must be called in the reverse order of `lift`, so that the entry's links are still valid. */
  putBack(call: TimelineEntry): void {
    if (call.end !== undefined) this.insert(call.end);
    this.insert(call);
  }

  private cut(entry: TimelineEntry): void {
    this.link(entry.previous, entry.next);
  }

  private insert(entry: TimelineEntry): void {
    const { previous, next } = entry;
    this.link(previous, entry);
    this.link(entry, next);
  }

  private link(from: TimelineEntry | undefined, to: TimelineEntry | undefined): void {
    (from ?? this.head).next = to;
    if (to !== undefined) to.previous = from;
  }
}

/**
 * The discrete-event scheduler that drives virtual time. Events run in order of time, then in the
 * order in which they were scheduled. There is no other source of ordering, so a run is
 * reproducible. Times are in microseconds.
 */
export interface ScheduledEvent {
  readonly timeUs: number;
  readonly order: number;
  run: (() => void) | undefined;
}

export class Scheduler {
  private time = 0;
  private order = 0;
  private readonly heap: ScheduledEvent[] = [];
  /** Number of events executed. */
  steps = 0;

  get nowUs(): number {
    return this.time;
  }

  get nowMs(): number {
    return this.time / 1000;
  }

  get pendingCount(): number {
    return this.heap.length;
  }

  /** Schedules `run` after `delayUs`, rounded to a non-negative whole number of microseconds. */
  after(delayUs: number, run: () => void): ScheduledEvent {
    // The time would become NaN, and `runUntil` would never return.
    if (Number.isNaN(delayUs)) throw new Error('a timer has the delay NaN');
    const event: ScheduledEvent = {
      timeUs: this.time + Math.max(0, Math.round(delayUs)),
      order: this.order++,
      run,
    };
    this.push(event);
    return event;
  }

  cancel(event: ScheduledEvent): void {
    event.run = undefined;
  }

  clear(): void {
    this.heap.length = 0;
  }

  /** Advances the time without executing events. Those that become due run late. */
  skip(us: number): void {
    this.time += Math.round(us);
  }

  /** Executes the next event; returns false if there is none. */
  step(): boolean {
    for (let event = this.pop(); event !== undefined; event = this.pop()) {
      if (event.run === undefined) continue;
      this.time = Math.max(this.time, event.timeUs);
      this.steps++;
      const run = event.run;
      event.run = undefined;
      run();
      return true;
    }
    return false;
  }

  /**
   * Executes all events up to `until` (in microseconds) and advances the time to it, or returns
   * early when `shouldStop` returns true. The time stays an integer, because rounding from
   * fractional times could reorder events.
   */
  runUntil(until: number, shouldStop: () => boolean = () => false): void {
    const untilUs = Math.ceil(until);
    while (!shouldStop()) {
      const next = this.heap[0];
      if (next === undefined || next.timeUs > untilUs) {
        this.time = Math.max(this.time, untilUs);
        return;
      }
      // `step` would skip a cancelled event and run the next one, even beyond `until`.
      if (next.run === undefined) this.pop();
      else this.step();
    }
  }

  private push(event: ScheduledEvent): void {
    const heap = this.heap;
    let index = heap.length;
    heap.push(event);
    while (index > 0) {
      const parent = (index - 1) >> 1;
      const above = heap[parent] as ScheduledEvent;
      if (isBefore(above, event)) break;
      heap[index] = above;
      index = parent;
    }
    heap[index] = event;
  }

  private pop(): ScheduledEvent | undefined {
    const heap = this.heap;
    const first = heap[0];
    const last = heap.pop();
    if (first === undefined || last === undefined || heap.length === 0) return first;
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (isBefore(last, heap[child]!)) break;
      heap[index] = heap[child]!;
      index = child;
    }
    heap[index] = last;
    return first;
  }
}

function isBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.timeUs < b.timeUs || (a.timeUs === b.timeUs && a.order < b.order);
}

/**
 * Wrappers are used again: to make one costs about as much as all else that a short task needs. They are made one at
 * a time, so that many short jobs share a few; no job waits for the end of another.
 */
import { type Job, Wrapper } from './wrapper.ts';

/** Each takes less than a megabyte of its own. */
const IDLE_MAX = 32;
/** What it has grown by, for a large order say, would count as memory of all later commands. */
const JOBS_MAX = 500;
/** While wrappers become free this often, the line moves on sooner without a new one. */
const PATIENCE_MS = 10;
/** Whatever the others do, there is one more after this time. */
const GROWTH_MS = 100;

export class WrapperPool {
  private readonly waiting: Job[] = [];
  private idle: Wrapper[] = [];
  private starting: Wrapper | undefined;
  private freedAtMs = Number.NEGATIVE_INFINITY;
  private grownAtMs = Number.NEGATIVE_INFINITY;
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  /** Never calls the job within this call. */
  run(job: Job): void {
    this.waiting.push(job);
    this.goOn();
  }

  /** Jobs go on; their wrappers end with them. */
  close(): void {
    this.isClosed = true;
    for (const wrapper of this.idle.splice(0)) wrapper.dismiss();
  }

  private goOn(): void {
    while (this.waiting.length > 0 && this.idle.length > 0)
      this.idle.pop()!.run(this.waiting.shift()!);
    while (this.waiting.length > 0 && this.starting === undefined && this.timer === undefined) {
      const dueMs = Math.min(this.freedAtMs + PATIENCE_MS, this.grownAtMs + GROWTH_MS);
      if (performance.now() >= dueMs) this.grow(this.waiting.shift()!);
      else
        this.timer = setTimeout(() => {
          this.timer = undefined;
          this.goOn();
        }, PATIENCE_MS);
    }
  }

  private grow(job: Job): void {
    const wrapper: Wrapper = new Wrapper({
      ready: () => this.awaitNoLonger(wrapper),
      free: () => this.takeBack(wrapper),
      gone: (unread) => {
        this.idle = this.idle.filter((other) => other !== wrapper);
        this.awaitNoLonger(wrapper);
        if (unread !== undefined) this.run(unread);
      },
    });
    this.starting = wrapper;
    wrapper.run(job);
  }

  private awaitNoLonger(wrapper: Wrapper): void {
    if (this.starting !== wrapper) return;
    this.starting = undefined;
    this.grownAtMs = performance.now();
    this.goOn();
  }

  private takeBack(wrapper: Wrapper): void {
    this.freedAtMs = performance.now();
    if (this.isClosed || wrapper.jobs >= JOBS_MAX || this.idle.length >= IDLE_MAX)
      wrapper.dismiss();
    else this.idle.push(wrapper);
    this.goOn();
  }
}

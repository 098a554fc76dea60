/**
 * Reuses wrappers, because starting one costs about as much as the rest of a short task. The pool
 * grows by one wrapper at a time, so that many short jobs share a few; no job depends on another's
 * exit.
 */
import { type Job, Wrapper } from './wrapper.ts';

/** An idle wrapper uses less than a megabyte of private memory. */
const IDLE_MAX = 32;
/**
 * Wrappers are retired, because memory that one has grown, say for a large request, would be
 * charged to all its later commands.
 */
const JOBS_MAX = 500;
/** While wrappers become free this often, the queue drains faster without starting a new one. */
const REUSE_WAIT_MS = 10;
/** The pool grows after this time even if wrappers keep becoming free. */
const GROWTH_MS = 100;

export class WrapperPool {
  private readonly waiting: Job[] = [];
  private idle: Wrapper[] = [];
  private starting: Wrapper | undefined;
  private freedAtMs = Number.NEGATIVE_INFINITY;
  private grownAtMs = Number.NEGATIVE_INFINITY;
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  /** Never calls the job's handlers synchronously. */
  submit(job: Job): void {
    this.waiting.push(job);
    this.dispatch();
  }

  /** Running jobs continue; their wrappers exit afterwards. */
  close(): void {
    this.isClosed = true;
    for (const wrapper of this.idle.splice(0)) wrapper.retire();
  }

  private dispatch(): void {
    while (this.waiting.length > 0 && this.idle.length > 0) {
      const job = this.waiting.shift()!;
      const { affinity } = job.request;
      const similar = this.idle.findLastIndex((one) => one.lastRequest?.affinity === affinity);
      // Otherwise take the one that has been idle longest: the others may still be of use.
      this.idle.splice(Math.max(0, similar), 1)[0]!.submit(job);
    }
    while (this.waiting.length > 0 && this.starting === undefined && this.timer === undefined) {
      const dueMs = Math.min(this.freedAtMs + REUSE_WAIT_MS, this.grownAtMs + GROWTH_MS);
      if (performance.now() >= dueMs) this.grow(this.waiting.shift()!);
      else
        this.timer = setTimeout(() => {
          this.timer = undefined;
          this.dispatch();
        }, REUSE_WAIT_MS);
    }
  }

  private grow(job: Job): void {
    const wrapper: Wrapper = new Wrapper({
      ready: () => this.finishStarting(wrapper),
      free: () => this.release(wrapper),
      gone: (unread) => {
        this.idle = this.idle.filter((other) => other !== wrapper);
        this.finishStarting(wrapper);
        if (unread !== undefined) this.submit(unread);
      },
    });
    this.starting = wrapper;
    wrapper.submit(job);
  }

  private finishStarting(wrapper: Wrapper): void {
    if (this.starting !== wrapper) return;
    this.starting = undefined;
    this.grownAtMs = performance.now();
    this.dispatch();
  }

  private release(wrapper: Wrapper): void {
    this.freedAtMs = performance.now();
    if (this.isClosed || wrapper.jobs >= JOBS_MAX || this.idle.length >= IDLE_MAX) wrapper.retire();
    else this.idle.push(wrapper);
    this.dispatch();
  }
}

/** Runs one job for all who need its result, and aborts it when the last of them has left. */

interface Job<Result> {
  readonly control: AbortController;
  readonly result: Promise<Result>;
  waiting: number;
}

export class SharedWork<Result> {
  private readonly jobs = new Map<string, Job<Result>>();

  /** Calls `start` unless a job with this key runs. Rejects at once if `signal` is aborted. */
  async join(
    key: string,
    signal: AbortSignal,
    start: (abandoned: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    signal.throwIfAborted();
    const job = this.jobs.getOrInsertComputed(key, () => {
      const control = new AbortController();
      return { control, result: start(control.signal), waiting: 0 };
    });
    job.waiting += 1;
    try {
      return await untilAborted(job.result, signal);
    } finally {
      job.waiting -= 1;
      // The first waiter of an ended job removes it too, so that it may start another at once.
      const isOver = job.waiting === 0 || !signal.aborted;
      if (isOver && this.jobs.get(key) === job) this.jobs.delete(key);
      if (job.waiting === 0) job.control.abort();
    }
  }
}

/** Settles like `work`, or rejects as soon as `signal` is aborted. The work itself goes on. */
export function untilAborted<Result>(work: Promise<Result>, signal: AbortSignal): Promise<Result> {
  const { promise, resolve, reject } = Promise.withResolvers<Result>();
  const onAbort = () => reject(signal.reason);
  if (signal.aborted) onAbort();
  signal.addEventListener('abort', onAbort);
  work.then(resolve, reject);
  return promise.finally(() => signal.removeEventListener('abort', onAbort));
}

/** Runs each fetch job in its own process, so that it can be killed wherever it hangs. */

import { fork } from 'node:child_process';
import { type Holder, OwnerCounts, SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { lowerPriority } from '../../basics/cpu-priority.ts';
import { getProgramArgs } from '../../process/programs.ts';
import { buildForkOptions } from '../host/user-processes.ts';
import { sendSignal } from '../linux/signals.ts';
import type { Job, Report } from './job.ts';

/**
 * The only variables that a worker inherits; the rest of the agent's environment may hold secrets.
 */
const INHERITED_VARIABLES =
  /^((https?|all|no)_proxy|NODE_EXTRA_CA_CERTS|NODE_COMPILE_CACHE|SSL_CERT_(FILE|DIR)|PATH)$/i;
/** A worker that is blocked in a file system may take much longer to die. */
const EXIT_TIMEOUT_MS = 2_000;

export interface RunOptions {
  /** Passed to the worker, numbered from FIRST_DESCRIPTOR. */
  readonly descriptors: readonly number[];
  readonly signal: AbortSignal;
  readonly began?: (index: number) => void;
}

/** A download from a slow server keeps its worker for up to `--fetch-seconds`. */
const workerLimit = new SharedLimit({
  what: 'fetches on this agent',
  limit: limits.concurrentFetches,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'wait',
});

export class WorkerPool {
  /** In the order of their arrival. */
  private readonly waiting = new Map<() => void, Holder>();
  private readonly running = new OwnerCounts();
  private readonly runJob: typeof runInWorker;

  constructor(runJob = runInWorker) {
    this.runJob = runJob;
  }

  /**
   * Settles once the process has exited. Rejects with the worker's error, or with the abort reason.
   */
  async run(job: Job, run: RunOptions): Promise<void> {
    // The agent does not know the grants of a task's owner, so the share is that of its account.
    // A job without `user` runs as the agent's own account, which may use all workers.
    const holder: Holder =
      job.user === undefined
        ? { name: '', allowance: 'all' }
        : { name: String(job.user.uid), allowance: 'share' };
    await this.acquireSlot(holder, run.signal);
    try {
      await this.runJob(job, run);
    } finally {
      this.running.add(holder.name, -1);
      for (const [begin, next] of this.waiting)
        if (workerLimit.hasRoom(this.running, next)) begin();
    }
  }

  private acquireSlot(holder: Holder, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const begin = () => {
        this.waiting.delete(begin);
        this.running.add(holder.name, 1);
        resolve();
      };
      if (workerLimit.hasRoom(this.running, holder)) return begin();
      this.waiting.set(begin, holder);
      signal.addEventListener('abort', () => this.waiting.delete(begin) && reject(signal.reason));
    });
  }
}

async function runInWorker(job: Job, { descriptors, signal, began }: RunOptions): Promise<void> {
  signal.throwIfAborted();
  const passed = Object.entries(process.env).filter(([name]) => INHERITED_VARIABLES.test(name));
  const [file, source] = getProgramArgs('fetcher');
  const child = fork(file, [source], {
    ...buildForkOptions(job.user, 3 + descriptors.length),
    serialization: 'advanced',
    env: { ...Object.fromEntries(passed), NODE_USE_SYSTEM_CA: '1' },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc', ...descriptors],
  });
  lowerPriority(child);
  try {
    await new Promise<void>((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      child.on('error', reject);
      child.on('exit', (status, killedBy) =>
        reject(
          new MesozooError(
            'NO_FILE',
            `the fetch worker exited with ${killedBy ?? status}; try again`,
          ),
        ),
      );
      child.on('message', (report: Report) => {
        if (report.type === 'began') began?.(report.index);
        else if (report.type === 'done') resolve();
        else reject(MesozooError.fromBody(report.error));
      });
      child.send(job);
    });
  } finally {
    // The worker still runs after an abort, and usually just after its last report. It has no pid
    // if the fork has failed.
    if (child.pid !== undefined && (child.exitCode ?? child.signalCode) === null) {
      sendSignal(-child.pid, 'SIGKILL');
      await new Promise((gone) => {
        child.on('exit', gone);
        setTimeout(gone, EXIT_TIMEOUT_MS).unref();
      });
    }
  }
}

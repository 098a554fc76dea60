/** Runs each fetch job in its own process, so that it can be killed wherever it hangs. */

import { fork } from 'node:child_process';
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
  /^((https?|no)_proxy|NODE_EXTRA_CA_CERTS|NODE_COMPILE_CACHE|SSL_CERT_(FILE|DIR)|PATH)$/i;
/** A worker that is blocked in a file system may take much longer to die. */
const EXIT_TIMEOUT_MS = 2_000;

export interface RunOptions {
  /** Passed to the worker, numbered from FIRST_DESCRIPTOR. */
  readonly descriptors: readonly number[];
  readonly signal: AbortSignal;
  readonly began?: (index: number) => void;
}

export class WorkerPool {
  private readonly waiting = new Set<() => void>();
  private running = 0;

  /**
   * Settles once the process has exited. Rejects with the worker's error, or with the abort reason.
   */
  async run(job: Job, run: RunOptions): Promise<void> {
    await this.acquireSlot(run.signal);
    try {
      await runInWorker(job, run);
    } finally {
      this.running -= 1;
      const [next] = this.waiting;
      next?.();
    }
  }

  private acquireSlot(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const begin = () => {
        this.waiting.delete(begin);
        this.running += 1;
        resolve();
      };
      if (this.running < limits.concurrentFetches) return begin();
      this.waiting.add(begin);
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
    env: { ...Object.fromEntries(passed), NODE_USE_ENV_PROXY: '1', NODE_USE_SYSTEM_CA: '1' },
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
    if (child.pid !== undefined && (child.exitCode ?? child.signalCode) === null) {
      sendSignal(-child.pid, 'SIGKILL');
      await new Promise((gone) => {
        child.on('exit', gone);
        setTimeout(gone, EXIT_TIMEOUT_MS).unref();
      });
    }
  }
}

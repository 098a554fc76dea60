/** Runs each job in a process of its own, so that a kill ends it whatever it hangs on. */
import { fork } from 'node:child_process';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { programStart } from '../../process/programs.ts';
import { sendSignal } from '../processes/linux/signals.ts';
import type { Job, Report } from './job.ts';

/** Nothing else of the agent's environment, which has its secrets. */
const PASSED_ON =
  /^((https?|no)_proxy|NODE_EXTRA_CA_CERTS|NODE_COMPILE_CACHE|SSL_CERT_(FILE|DIR)|PATH)$/i;
/** One that hangs in a file system may take a kill much later. */
const EXIT_PATIENCE_MS = 2_000;

export interface Run {
  /** The worker has them from FIRST_DESCRIPTOR on. */
  readonly descriptors: readonly number[];
  readonly signal: AbortSignal;
  readonly began?: (index: number) => void;
}

export class Workers {
  private readonly waiting = new Set<() => void>();
  private running = 0;

  /** Settles when the process is gone. Rejects with the worker's error, or with the signal's reason. */
  async run(job: Job, run: Run): Promise<void> {
    await this.turn(run.signal);
    try {
      await work(job, run);
    } finally {
      this.running -= 1;
      const [next] = this.waiting;
      next?.();
    }
  }

  private turn(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const begin = () => {
        this.waiting.delete(begin);
        this.running += 1;
        resolve();
      };
      if (this.running < limits.fetchesAtOnce) return begin();
      this.waiting.add(begin);
      signal.addEventListener('abort', () => this.waiting.delete(begin) && reject(signal.reason));
    });
  }
}

async function work(job: Job, { descriptors, signal, began }: Run): Promise<void> {
  signal.throwIfAborted();
  const passed = Object.entries(process.env).filter(([name]) => PASSED_ON.test(name));
  const [file, source] = programStart('fetcher');
  const child = fork(file, [source], {
    cwd: '/',
    detached: true,
    execArgv: [],
    serialization: 'advanced',
    env: { ...Object.fromEntries(passed), NODE_USE_ENV_PROXY: '1', NODE_USE_SYSTEM_CA: '1' },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc', ...descriptors],
  });
  try {
    await new Promise<void>((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      child.on('error', reject);
      child.on('exit', (status, killedBy) =>
        reject(
          new MesozooError('NO_FILE', `its fetcher ended with ${killedBy ?? status}; try again`),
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
        setTimeout(gone, EXIT_PATIENCE_MS).unref();
      });
    }
  }
}

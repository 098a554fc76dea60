/**
 * Runs many seeds in parallel child processes. Each worker gets its next seed when it returns a
 * result. A seed's result does not depend on the worker that ran it. A worker that exits or hangs
 * fails its seed, and is replaced.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { WORKER_FLAGS } from '../core/worker-flags.ts';
import type { ProfileName } from '../faults/profile.ts';
import type { RunResult } from '../run.ts';
import { CPU_POLL_MS, readCpuSeconds } from './cpu-time.ts';
import type { WorkerReply } from './worker.ts';

export interface Job {
  readonly seed: number;
  readonly profile: ProfileName;
}

export interface Outcome extends Job {
  readonly cpuMs: number;
  /** Missing if the worker exited or hung. */
  readonly result?: RunResult;
  /** One line for each violation, or one that says what became of the worker. */
  readonly failures: readonly string[];
}

export interface CampaignOptions {
  /** Returns undefined when the campaign is complete. */
  readonly nextJob: () => Job | undefined;
  readonly onOutcome: (outcome: Outcome) => void;
  readonly workers: number;
  /** A seed that takes more counts as hanging. */
  readonly seedCpuSecondsMax: number;
  /** Ends the campaign at once. The seeds in progress have no outcome. */
  readonly signal: AbortSignal;
}

const WORKER_PATH = fileURLToPath(new URL('./worker.ts', import.meta.url));

export async function runCampaign(options: CampaignOptions): Promise<void> {
  await Promise.all(Array.from({ length: options.workers }, () => feedWorker(options)));
}

export function describeViolations({ violations }: RunResult): string[] {
  return violations.map(
    ({ checker, atMs, text }) => `${checker} at ${atMs.toFixed(3)} ms: ${text}`,
  );
}

async function feedWorker(options: CampaignOptions): Promise<void> {
  let worker: ChildProcess | undefined;
  while (!options.signal.aborted) {
    const job = options.nextJob();
    if (job === undefined) break;
    worker ??= fork(WORKER_PATH, [], { execArgv: WORKER_FLAGS });
    const outcome = await runJob(worker, job, options);
    if (outcome === undefined) break;
    if (outcome.result === undefined) worker = undefined;
    options.onOutcome(outcome);
  }
  worker?.kill();
}

/** Returns undefined if the campaign was interrupted. */
function runJob(
  worker: ChildProcess,
  job: Job,
  { seedCpuSecondsMax, signal }: CampaignOptions,
): Promise<Outcome | undefined> {
  return new Promise((resolve) => {
    const startSeconds = readCpuSeconds(worker.pid!);
    let cpuSeconds = 0;
    const finish = (outcome: Outcome | undefined) => {
      clearInterval(timer);
      signal.removeEventListener('abort', interrupt);
      worker.removeAllListeners('message').removeAllListeners('exit');
      resolve(outcome);
    };
    const interrupt = () => finish(undefined);
    const fail = (text: string) => {
      worker.kill('SIGKILL');
      finish({ ...job, cpuMs: cpuSeconds * 1000, failures: [text] });
    };
    const timer = setInterval(() => {
      cpuSeconds = readCpuSeconds(worker.pid!) - startSeconds;
      if (cpuSeconds >= seedCpuSecondsMax) fail(`no result after ${seedCpuSecondsMax} cpu seconds`);
    }, CPU_POLL_MS);
    signal.addEventListener('abort', interrupt);
    worker.on('message', (reply: WorkerReply) =>
      finish({ ...job, ...reply, failures: describeViolations(reply.result) }),
    );
    worker.on('exit', (code, killedBy) => {
      // A terminal signals the whole process group, and the worker may be the first to end.
      if (killedBy === 'SIGINT' || killedBy === 'SIGTERM') interrupt();
      else fail(`the worker exited with ${killedBy ?? `code ${code}`}`);
    });
    worker.send(job, (error) => {
      if (error !== null) fail(`the worker did not get its seed: ${error.message}`);
    });
  });
}

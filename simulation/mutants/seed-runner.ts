/** Runs seeds one after another in a child process, and measures and limits its cpu time. */

import { type ChildProcess, fork } from 'node:child_process';
import { CPU_POLL_MS, readCpuSeconds } from '../campaign/cpu-time.ts';
import { WORKER_FLAGS } from '../core/worker-flags.ts';
import type { ProfileName } from '../faults/profile.ts';
import { type Mutant, MutantError } from './core/mutant.ts';

export interface Trial {
  readonly seed: number;
  readonly profile: ProfileName;
  /** Prints the trace to standard output. */
  readonly isTraced?: boolean;
}

export interface Failure {
  /** A checker's name, or `exception`, `process-exit` or `endless-loop`. */
  readonly checker: string;
  readonly text: string;
}

export interface SeedRequest extends Trial {
  readonly mutant: Mutant | undefined;
}

export interface SeedReply {
  readonly failure?: Failure | undefined;
  readonly loadError?: string;
}

export interface SeedOutcome {
  readonly failure: Failure | undefined;
  /** Of all threads. Includes the start of the process, if this seed needed one. */
  readonly cpuSeconds: number;
}

export const ENDLESS_LOOP = 'endless-loop';

export class SeedRunner {
  private readonly mutant: Mutant | undefined;
  private child: ChildProcess | undefined;
  /** The cpu time of the current child at the last measurement. */
  private cpuSeconds = 0;

  constructor(mutant?: Mutant) {
    this.mutant = mutant;
  }

  /** Throws MutantError if the mutant is not valid code. */
  async run(trial: Trial, cpuSecondsMax: number): Promise<SeedOutcome> {
    if (this.child === undefined) {
      this.child = fork(new URL('./seed-worker.ts', import.meta.url), { execArgv: WORKER_FLAGS });
      this.cpuSeconds = 0;
    }
    const startSeconds = this.cpuSeconds;
    this.child.send({ ...trial, mutant: this.mutant } satisfies SeedRequest);
    const { failure, loadError } = await this.awaitReply(this.child, startSeconds + cpuSecondsMax);
    // An edit that uses a renamed variable still loads, and its crash would pass for a find.
    const problem = loadError ?? failure?.text.match(/ReferenceError.*/)?.[0];
    if (problem !== undefined) throw new MutantError(this.mutant?.name ?? '(none)', problem);
    return { failure, cpuSeconds: this.cpuSeconds - startSeconds };
  }

  stop(): void {
    this.child?.kill('SIGKILL');
    this.child = undefined;
  }

  private awaitReply(child: ChildProcess, deadlineCpuSeconds: number): Promise<SeedReply> {
    return new Promise((resolve) => {
      const finish = (reply: SeedReply) => {
        clearInterval(timer);
        child.removeAllListeners('message').removeAllListeners('exit');
        resolve(reply);
      };
      const abort = (checker: string, text: string) => {
        this.stop();
        finish({ failure: { checker, text } });
      };
      const timer = setInterval(() => {
        this.cpuSeconds = readCpuSeconds(child.pid!);
        if (this.cpuSeconds > deadlineCpuSeconds)
          abort(ENDLESS_LOOP, 'the seed did not end within its limit of cpu time');
      }, CPU_POLL_MS);
      child.on('message', (reply: SeedReply) => {
        this.cpuSeconds = readCpuSeconds(child.pid!);
        finish(reply);
      });
      child.on('exit', (code, signal) =>
        abort('process-exit', `the simulator exited with ${signal ?? code}`),
      );
    });
  }
}

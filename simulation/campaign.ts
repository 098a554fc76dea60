/**
 * Runs many seeds in parallel child processes. Each worker gets its next seed when it returns a
 * result. A seed's result does not depend on the worker that ran it.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import type { ProfileName } from './faults/profile.ts';
import { getDefaultProfile } from './faults/profiles.ts';
import type { RunOptions, RunResult } from './run.ts';

export interface CampaignOptions {
  readonly from: number;
  readonly seeds: number;
  /** By default the seed selects the profile. */
  readonly profile?: ProfileName;
  readonly jobs?: number;
  /** Returning true ends the campaign. */
  readonly onResult?: (result: RunResult) => boolean | undefined;
}

export interface CampaignResult {
  /** Sorted by seed. */
  readonly results: readonly RunResult[];
  readonly failed: readonly RunResult[];
}

export async function campaign(options: CampaignOptions): Promise<CampaignResult> {
  const results: RunResult[] = [];
  let next = options.from;
  const end = options.from + options.seeds;
  let shouldStop = false;
  const nextSeed = (): Omit<RunOptions, 'print'> | undefined => {
    if (next >= end || shouldStop) return undefined;
    const seed = next++;
    return {
      seed,
      profile: options.profile ?? getDefaultProfile(seed),
    };
  };
  const jobs = Math.min(options.jobs ?? availableParallelism(), options.seeds);
  await Promise.all(
    Array.from({ length: jobs }, () =>
      runWorker(nextSeed, (result) => {
        results.push(result);
        if (options.onResult?.(result) === true) shouldStop = true;
      }),
    ),
  );
  results.sort((a, b) => a.seed - b.seed);
  return { results, failed: results.filter((result) => result.violations.length > 0) };
}

/** Feeds seeds to one child process until none are left. */
function runWorker(
  nextSeed: () => Omit<RunOptions, 'print'> | undefined,
  onResult: (result: RunResult) => void,
): Promise<void> {
  const first = nextSeed();
  if (first === undefined) return Promise.resolve();
  return new Promise((resolve, reject) => {
    const child: ChildProcess = fork(fileURLToPath(new URL('./worker.ts', import.meta.url)), [], {
      execArgv: [],
    });
    let running = first;
    child.on('message', (message) => {
      onResult(message as RunResult);
      const following = nextSeed();
      if (following === undefined) {
        child.disconnect();
        return;
      }
      running = following;
      child.send(following);
    });
    child.on('error', reject);
    child.on('exit', (code, signal) => {
      if (code === 0) resolve();
      else
        reject(
          new Error(
            `the worker exited during seed ${running.seed} (${running.profile}): ${signal ?? code}`,
          ),
        );
    });
    child.send(first);
  });
}

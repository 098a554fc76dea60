/** What the benchmark of workflows needs from a system. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';

export interface Contender {
  /** The processes besides this one. */
  listPids(): number[];
  /** Resolves when that many new runs have ended, each with the right output. */
  run(runs: number): Promise<void>;
  stop(): Promise<void>;
}

/** Each step adds one to the result of the step before it. */
export const STEPS = 5;
const IN_FLIGHT = 256;

/** Calls `run` with each number below `count`, for a bounded number at once. */
export async function runAll(count: number, run: (n: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const loop = async () => {
    while (next < count) await run(next++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, loop));
}

/** Like `runAll`, for a function that resolves with the output of a run whose input is `n`. */
export function runAndCheck(count: number, run: (n: number) => Promise<unknown>): Promise<void> {
  return runAll(count, async (n) => {
    const output = await run(n);
    if (output !== n + STEPS) throw new Error(`run ${n} has the output ${JSON.stringify(output)}`);
  });
}

const PACKAGES = [
  '@dbos-inc/dbos-sdk@5.3.0',
  '@restatedev/restate-server@1.8.1',
  '@restatedev/restate-sdk@1.18.4',
];
const DIRECTORY = join(import.meta.dirname, '../../node_modules/.cache/bench-workflows');
export const requirePeer = createRequire(join(DIRECTORY, 'index.js'));

/** Runs no install script, because those of Restate's packages may report the installation. */
export function installPeers(): void {
  if (existsSync(join(DIRECTORY, 'package-lock.json'))) return;
  mkdirSync(DIRECTORY, { recursive: true });
  execFileSync('npm', ['install', '--ignore-scripts', '--prefix', DIRECTORY, ...PACKAGES], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
}

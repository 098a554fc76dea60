/** The jobs of a lab over three years. Every contender gets the same ones. */
import { createHash } from 'node:crypto';

export const DAY_MS = 86_400_000;
/** A few days less than the default retention, so that no job expires during a run. */
const PERIOD_MS = 1090 * DAY_MS;
export const USERS = 30;
const SCRIPTS = 2000;
const NODES = 24;
const WORDS = 'align train fold render sample merge index relax filter assemble score plot'.split(
  ' ',
);

export interface Script {
  readonly name: string;
  /** From 0. */
  readonly user: number;
  readonly directory: string;
  readonly partition: string;
  readonly cpus: number;
  readonly memMiB: number;
  readonly limitMinutes: number;
}

export interface PastJob {
  readonly number: number;
  readonly script: Script;
  readonly argument: string;
  readonly node: string;
  readonly submittedAtMs: number;
  readonly startedAtMs: number;
  readonly endedAtMs: number;
  readonly exitCode: number;
  readonly cpuSeconds: number;
  readonly usedMiB: number;
}

export const getUserName = (user: number) => `user${user}`;
export const hash = (text: string) => createHash('sha256').update(text).digest('hex');

/**
 * Returns the jobs in the order of their ends. Each draws its script anew, so neighbours have little
 * in common, which is the worst case for compression. Run times range from seconds to a week.
 */
export function generateJobs(count: number, nowMs: number): PastJob[] {
  let seed = 1;
  const random = () => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed / 2_147_483_647;
  };
  const below = (limit: number) => Math.floor(random() * limit);
  const pick = <Item>(items: readonly Item[]) => items[below(items.length)]!;
  const scripts = Array.from({ length: SCRIPTS }, (_, at): Script => {
    const user = below(USERS);
    return {
      name: `${pick(WORDS)}-${pick(WORDS)}-${at}.sh`,
      user,
      directory: `/home/${getUserName(user)}/projects/${pick(WORDS)}-${below(100)}`,
      partition: pick(['default', 'default', 'long', 'large']),
      cpus: 2 ** below(6),
      memMiB: 512 * 2 ** below(8),
      limitMinutes: pick([10, 60, 60, 240, 240, 1440, 10_080]),
    };
  });
  const jobs = Array.from({ length: count }, (_, at): PastJob => {
    const script = pick(scripts);
    const submittedAtMs = Math.floor(nowMs - PERIOD_MS * (1 - (at + random()) / count));
    const startedAtMs = Math.min(nowMs, submittedAtMs + Math.floor(50 * 100_000 ** random()));
    const runMs = Math.floor(1000 * (script.limitMinutes * 60) ** random());
    return {
      number: at + 1,
      script,
      argument: `data/${pick(WORDS)}_${below(1_000_000)}.h5`,
      node: `n${1 + below(NODES)}`,
      submittedAtMs,
      startedAtMs,
      endedAtMs: Math.min(nowMs, startedAtMs + runMs),
      exitCode: random() < 0.12 ? pick([1, 1, 2, 127]) : 0,
      cpuSeconds: below(runMs * script.cpus) / 1000,
      usedMiB: below(script.memMiB * 10) / 10,
    };
  });
  return jobs.sort((a, b) => a.endedAtMs - b.endedAtMs);
}

/** The loads of calls, and how one round of each is measured. */
import { randomBytes, randomUUID } from 'node:crypto';
import { pause } from '#tests/cluster/harness.ts';
import { cpuTimeMs } from '../load/cpu-time.ts';
import { median } from '../load/histogram.ts';
import { CONCURRENCY, type Contender, type RunCall } from './contender.ts';

export type Load = (run: RunCall, n: number) => Promise<unknown>;

const TEXT_BYTES = 10_000;
/** Random text, of which each call gets another part, so that compression gains little. */
const texts = randomBytes(12_000_000).toString('base64');

export const loads = {
  noop: (run, n) => run('noop', { n }),
  keys: (run, n) => run('noop', { n }, randomUUID()),
  large: (run, n) => {
    const from = (n * TEXT_BYTES) % (texts.length - TEXT_BYTES);
    return run('noop', { n, text: texts.slice(from, from + TEXT_BYTES) });
  },
  flaky: (run, n) => run('flaky', { n }),
  throttled: (run, n) => run('throttled', { n, customer: `customer-${n % 10_000}` }),
} satisfies Record<string, Load>;

/** Long enough for the last calls to reach both histories. */
export const ARCHIVING_MS = 4000;

export interface Round {
  readonly cpuMicroseconds: number;
  readonly perSecond: number;
}

/** Keeps `CONCURRENCY` calls in flight while `hasMore`, and checks each result. Returns their number. */
export async function runCalls(
  run: RunCall,
  load: Load,
  hasMore: (started: number) => boolean,
): Promise<number> {
  let next = 0;
  const loop = async () => {
    while (hasMore(next)) {
      const n = next++;
      const result = await load(run, n);
      if ((result as { n: number }).n !== n) throw new Error(`call ${n} has a wrong result`);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, loop));
  return next;
}

/** The cpu time is that of all the system's processes and this one, archiving included. */
export async function measureRound(
  contender: Contender,
  run: RunCall,
  load: Load,
  calls: number,
): Promise<Round> {
  const pids = [...contender.listPids(), process.pid];
  const beforeMs = cpuTimeMs(pids);
  const startedMs = performance.now();
  await runCalls(run, load, (started) => started < calls);
  const perSecond = (1000 * calls) / (performance.now() - startedMs);
  await pause(ARCHIVING_MS);
  return { cpuMicroseconds: (1000 * (cpuTimeMs(pids) - beforeMs)) / calls, perSecond };
}

/** Returns the median time from a call to its result, with one at a time. */
export async function measureLatencyMs(run: RunCall, calls = 300): Promise<number> {
  const timesMs: number[] = [];
  for (let n = 0; n < calls; n++) {
    const startedMs = performance.now();
    await run('noop', { n });
    timesMs.push(performance.now() - startedMs);
  }
  return median(timesMs);
}

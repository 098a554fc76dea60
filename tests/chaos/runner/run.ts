/**
 * Runs rounds of faults on one cluster, one after another. Violations are collected. The run is
 * aborted if the cluster does not recover.
 */
import { performance } from 'node:perf_hooks';
import { SeededRandom } from '#simulation/core/random.ts';
import type { ContainerCluster } from '../compose/cluster.ts';
import type { Fault } from '../faults/fault.ts';
import { listSkippedFaults, type SkippedFault } from '../faults/table.ts';
import { TimeSeries } from '../load/series.ts';
import { type RoundResult, runRound } from './round.ts';

export interface RunOptions {
  readonly cluster: ContainerCluster;
  /** Those that this process cannot inject are skipped. */
  readonly faults: readonly Fault[];
  readonly seed: string;
  /**
   * Repeats the faults in random order for this long. By default each fault runs once, in list
   * order.
   */
  readonly minutes?: number;
  /** Heals the current fault early, and ends the run after that round. */
  readonly signal: AbortSignal;
  onRoundStart(fault: Fault, number: number): void;
  onRoundEnd(result: RoundResult): void;
}

export interface RunResult {
  readonly seed: string;
  readonly series: TimeSeries;
  readonly rounds: readonly RoundResult[];
  readonly skipped: readonly SkippedFault[];
  /** On the clock of `performance.now()`. */
  readonly endedMs: number;
  /** The reason why the run was aborted. */
  readonly abortReason?: string;
}

export async function runFaults(options: RunOptions): Promise<RunResult> {
  const { cluster, seed } = options;
  const random = new SeededRandom(`chaos/${seed}`);
  const beganMs = performance.now();
  const series = new TimeSeries(beganMs);
  const rounds: RoundResult[] = [];
  let abortReason: string | undefined;
  for (const fault of scheduleFaults(options, random, beganMs)) {
    const number = rounds.length + 1;
    options.onRoundStart(fault, number);
    const name = `r${number}`;
    try {
      const { signal } = options;
      const result = await runRound({
        cluster,
        fault,
        name,
        random: random.fork(name),
        series,
        signal,
      });
      rounds.push(result);
      options.onRoundEnd(result);
    } catch (error) {
      abortReason = `${fault.name}: ${(error as Error).message}`;
      break;
    }
  }
  const skipped = listSkippedFaults(options.faults);
  const endedMs = performance.now();
  return { seed, series, rounds, skipped, endedMs, ...(abortReason && { abortReason }) };
}

function* scheduleFaults(
  options: RunOptions,
  random: SeededRandom,
  beganMs: number,
): Iterable<Fault> {
  const { minutes, signal } = options;
  const faults = options.faults.filter(({ explainMissing }) => explainMissing?.() === undefined);
  const isOver = () =>
    signal.aborted || (minutes !== undefined && performance.now() - beganMs > minutes * 60_000);
  for (let pass = 1; ; pass += 1) {
    const order = minutes === undefined ? faults : random.fork(`turn ${pass}`).shuffle(faults);
    for (const fault of order) {
      if (isOver()) return;
      yield fault;
    }
    if (minutes === undefined) return;
  }
}

/** Computes rates from counters that increase monotonically during one leadership. */
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import type { Sample } from './sample.ts';

export interface Rates {
  readonly submittedPerSecond: number;
  readonly endedPerSecond: number;
  /** Slots of the replicated log. */
  readonly decidedPerSecond: number;
}

interface Counts {
  readonly atMs: number;
  readonly epoch: number;
  readonly submitted: number;
  readonly ended: number;
  readonly decided: number;
}

/** Long enough to smooth the rates, short enough to keep them current. */
const WINDOW_MS = 5_000;

export class RateTracker {
  private readonly samples: Counts[] = [];

  /** Returns undefined until there are two samples from the same leader. */
  add(sample: Sample): Rates | undefined {
    const counts = readCounts(sample);
    if (counts === undefined) return undefined;
    const { samples } = this;
    // A new leader restarts its counters.
    if (samples.at(-1)?.epoch !== counts.epoch) samples.length = 0;
    samples.push(counts);
    while (samples.length > 2 && counts.atMs - samples[1]!.atMs >= WINDOW_MS) samples.shift();
    const first = samples[0]!;
    const seconds = (counts.atMs - first.atMs) / 1000;
    if (seconds <= 0) return undefined;
    return {
      submittedPerSecond: (counts.submitted - first.submitted) / seconds,
      endedPerSecond: (counts.ended - first.ended) / seconds,
      decidedPerSecond: (counts.decided - first.decided) / seconds,
    };
  }
}

function readCounts({ atMs, state, metrics }: Sample): Counts | undefined {
  if (state === undefined || metrics === undefined) return undefined;
  const { counters } = metrics;
  const ended = Object.entries(counters).filter(
    ([name]) => name.startsWith('TASK_') && isFinal(name as TaskState),
  );
  return {
    atMs,
    epoch: state.leader.epoch,
    submitted: counters.submissions ?? 0,
    ended: ended.reduce((sum, [, count]) => sum + count, 0),
    decided: Math.max(0, ...state.coords.map(({ decidedUpTo }) => decidedUpTo)),
  };
}

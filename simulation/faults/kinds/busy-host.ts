/**
 * A host with far more runnable programs than cpus: each process runs for a few milliseconds, and
 * then waits for its next turn. Now and then it waits much longer, as a real process does when a
 * garbage collection needs many turns.
 */
import type { SeededRandom } from '../../core/random.ts';
import type { SimulatedProcess } from '../../world/process.ts';
import type { World } from '../../world/world.ts';

export interface BusyHostOptions {
  /** The upper limit of most pauses. */
  readonly usualPauseMs: number;
  /** Returns the upper limit of a rare pause of this process. */
  readonly longPauseMs: (process: SimulatedProcess) => number;
  readonly isOver: () => boolean;
}

const RUN_MS = [2, 20] as const;
const LONG_PAUSE_CHANCE = 0.02;
/** A real process has many usual pauses before its first long one. */
const USUAL_PAUSES_FIRST = 15;

export function startBusyHost(
  { scheduler }: World,
  random: SeededRandom,
  processes: readonly SimulatedProcess[],
  { usualPauseMs, longPauseMs, isOver }: BusyHostOptions,
): void {
  const pause = (process: SimulatedProcess, count: number) => {
    if (isOver()) return;
    const isLong = count >= USUAL_PAUSES_FIRST && random.chance(LONG_PAUSE_CHANCE);
    process.pause();
    scheduler.after(random.between(0, isLong ? longPauseMs(process) : usualPauseMs) * 1000, () => {
      process.resume();
      scheduler.after(random.between(...RUN_MS) * 1000, () => pause(process, count + 1));
    });
  };
  for (const process of processes) pause(process, 0);
}

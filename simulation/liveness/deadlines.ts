/** Reports each goal that is not reached within its bound. */
import type { World } from '../world/world.ts';
import { bounds, type Goal } from './bounds.ts';

export class Deadlines {
  /** Number of goals that are not reached yet. */
  pending = 0;
  private readonly world: World;
  private readonly syncMs: number;
  private readonly conditions: string;

  /** `conditions` describes the lasting faults in a violation's text. */
  constructor(world: World, syncMs: number, conditions: string) {
    this.world = world;
    this.syncMs = syncMs;
    this.conditions = conditions;
  }

  /** Returns the function to call when the goal is reached. The bound begins after `delayMs`. */
  expect(goal: Goal, subject: string, delayMs = 0): () => void {
    const { scheduler, violations, trace } = this.world;
    const boundMs = bounds[goal].seconds * 1000 + bounds[goal].syncs * this.syncMs;
    const startMs = scheduler.nowMs + delayMs;
    const deadline = scheduler.after((delayMs + boundMs) * 1000, () =>
      violations.report(
        'liveness',
        `"${goal}" took over ${boundMs} ms for ${subject}, with ${this.conditions}`,
      ),
    );
    let isReached = false;
    this.pending++;
    return () => {
      if (isReached) return;
      isReached = true;
      this.pending--;
      scheduler.cancel(deadline);
      const tookMs = Math.round(scheduler.nowMs - startMs);
      trace.record(subject, 'reached', `${goal}: ${tookMs} of ${boundMs} ms`);
    };
  }
}

import type { Problem } from '#protocol/cluster/problems.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import type { TrustedClock } from '../../ports/actor.ts';

/** Reports a large step of the leader's clock that no other host has confirmed. */
export function* listClockProblems(clock: TrustedClock, hostname: string): Generator<Problem> {
  const stepMs = clock.suspectStepMs();
  if (stepMs === undefined) return;
  const direction = stepMs > 0 ? 'ahead of' : 'behind';
  const days = Math.round(Math.abs(stepMs) / DAY_MS);
  yield {
    code: 'CLOCK_UNTRUSTED',
    severity: 'warning',
    object: 'cluster',
    message: `the clock of ${hostname} is ${days} days ${direction} the last trusted time, so nothing expires by it yet`,
    remedy:
      'check "date" there; if it is right, this ends after a day, or a week if it was ever behind',
  };
}

import { describe, expect, it } from 'vitest';
import { limits } from '../../protocol/core/limits.ts';
import { timingOf } from '../client/session/timing.ts';
import { defaultTiming } from '../coord/options.ts';
import { answeredForMs, expiryGraceMs, toleratedSilenceMs } from './session-margins.ts';

const { housekeepingMs, heartbeatMs } = defaultTiming;

describe.each([limits.sessionTimeoutMinMs, 10_000, 60_000])('a session of %i ms', (timeoutMs) => {
  it('is given up by our client before it may end, on a clock that loses a hundredth and 150 ms late', () => {
    const { marginMs } = timingOf(timeoutMs, housekeepingMs);
    expect((timeoutMs - marginMs) / 0.99 + 150).toBeLessThan(timeoutMs);
  });

  it.each([housekeepingMs, 5 * housekeepingMs])(
    "is given up by ZooKeeper's client before it may end, with reports every %i ms",
    (intervalMs) => {
      const believedMs = answeredForMs(timeoutMs, intervalMs) + toleratedSilenceMs(timeoutMs);
      expect(believedMs + heartbeatMs).toBeLessThan(
        timeoutMs + expiryGraceMs(intervalMs, heartbeatMs),
      );
    },
  );
});

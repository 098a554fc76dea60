import { describe, expect, it } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { computeTiming } from '../client/session/timing.ts';
import { defaultTiming } from '../coord/config/timing.ts';
import { expiryGraceMs, localReplyWindowMs, zookeeperReadTimeoutMs } from './session-margins.ts';

const { housekeepingMs } = defaultTiming;

describe.each([limits.sessionTimeoutMinMs, 10_000, 60_000])('a session of %i ms', (timeoutMs) => {
  it('is given up by our client before it can expire, with 1 % clock drift and timers 150 ms late', () => {
    const { marginMs } = computeTiming(timeoutMs, housekeepingMs);
    expect((timeoutMs - marginMs) / 0.99 + 150).toBeLessThan(timeoutMs);
  });

  it.each([housekeepingMs, 5 * housekeepingMs])(
    "is given up by ZooKeeper's client 250 ms before it can expire, with reports every %i ms",
    (intervalMs) => {
      const leaseMs = localReplyWindowMs(timeoutMs, intervalMs) + zookeeperReadTimeoutMs(timeoutMs);
      expect(leaseMs + 250).toBeLessThan(timeoutMs + expiryGraceMs(intervalMs));
    },
  );
});

import { expect, test } from 'vitest';
import { assessService, selectEnds } from './service-alerts.ts';
import type { InstanceEnd, ServiceSummary } from './service-views.ts';

const NOW_MS = 10_000_000;
const healthy = { state: 'healthy', ready: 2, desired: 2, deploymentState: 'succeeded' };

test.each([
  [{}, undefined],
  [{ state: 'deploying', deploymentState: 'rolling' }, undefined],
  [{ state: 'deploying', deploymentState: 'rolling', ready: 0 }, 'waiting'],
  [{ state: 'degraded', ready: 1 }, 'degraded'],
  [{ state: 'degraded', ready: 0 }, 'down'],
  [{ state: 'crashLoop' }, 'crashLoop'],
  [{ state: 'deploying', deploymentState: 'awaitingPromotion' }, 'awaitingPromotion'],
  [{ deploymentState: 'rolledBack', deploymentEndedAtMs: NOW_MS - 60_000 }, 'failed'],
  [{ deploymentState: 'rolledBack', deploymentEndedAtMs: NOW_MS - 3_700_000 }, undefined],
  [{ state: 'stopped', ready: 0, desired: 0 }, undefined],
])('a service with %j has the condition %s', (fields, condition) => {
  expect(assessService({ ...healthy, ...fields } as ServiceSummary, NOW_MS)).toBe(condition);
});

test('a crash is not hidden by the later ends of an update', () => {
  const ends = Array.from({ length: 50 }, (_, index) => ({
    index,
    atMs: index,
    cause: index === 3 ? 'exit' : 'update',
  })) as InstanceEnd[];
  expect(selectEnds(ends).map(({ index }) => index)).toEqual([
    3, 41, 42, 43, 44, 45, 46, 47, 48, 49,
  ]);
});

import { expect, test } from 'vitest';
import { defaultAgentTiming } from '#actors/agent/model/options.ts';
import { getEndReportTimeoutMs } from './end-report.ts';

test('a report that hangs is given up while a stopping agent still waits for its tasks', () => {
  const afterGraceMs = 2 * defaultAgentTiming.stopAcknowledgeMs;
  expect(getEndReportTimeoutMs({ stop: 'nodeFailure', isOom: false })).toBeLessThan(afterGraceMs);
});

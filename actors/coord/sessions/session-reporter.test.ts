import { expect, test } from 'vitest';
import type { Ballot, SessionId } from '#protocol/core/ids.ts';
import { SessionReporter } from './session-reporter.ts';

const one = '0000000000000001' as SessionId;
const two = '0000000000000002' as SessionId;
const [first, second] = [257 as Ballot, 514 as Ballot];

function setUp() {
  const clock = { nowMs: 1000 };
  const reports = new SessionReporter({
    clock: {
      monotonicMs: () => clock.nowMs,
      wallMs: () => 0,
      uptimeMs: () => 0,
      after: () => ({ cancel: () => undefined }),
    },
    resendMs: 200,
    firstId: 7,
    urgentReportAfterMs: () => 1600,
  });
  return { clock, reports };
}

test('a session is confirmed as of its last activity, once the leader has replied', () => {
  const { clock, reports } = setUp();
  reports.touch(one);
  clock.nowMs = 1150;
  const [report] = reports.takeReports(first);
  expect(report).toEqual({ id: 8, agoMs: 150, sessions: [one] });
  reports.touch(one);
  expect(reports.confirmedMs(one)).toBe(undefined);
  clock.nowMs = 1300;
  reports.onConfirmed(8, []);
  expect(reports.confirmedMs(one)).toBe(1000);
  reports.onSessionEnded(one);
  expect(reports.confirmedMs(one)).toBe(undefined);
});

test('an unanswered report is resent with its age, and at once to a new leader', () => {
  const { clock, reports } = setUp();
  reports.touch(one);
  expect(reports.takeReports(first)).toHaveLength(1);
  clock.nowMs += 50;
  expect(reports.takeReports(first)).toEqual([]);
  expect(reports.takeReports(second)).toEqual([{ id: 8, agoMs: 50, sessions: [one] }]);
  clock.nowMs += 200;
  expect(reports.takeReports(second)).toEqual([{ id: 8, agoMs: 250, sessions: [one] }]);
  clock.nowMs += 2000;
  expect(reports.takeReports(second)).toEqual([]);
  reports.onConfirmed(8, []);
  expect(reports.confirmedMs(one)).toBe(undefined);
});

test('sessions that the leader may be about to expire are not confirmed', () => {
  const { reports } = setUp();
  reports.touch(one);
  reports.touch(two);
  const [report] = reports.takeReports(first);
  reports.onConfirmed(report!.id, [two]);
  expect(reports.confirmedMs(one)).toBe(1000);
  expect(reports.confirmedMs(two)).toBe(undefined);
});

test('an older confirmation does not replace a newer one; many sessions are split into several messages', () => {
  const { clock, reports } = setUp();
  reports.touch(one);
  const [older] = reports.takeReports(first);
  clock.nowMs += 10;
  reports.touch(one);
  const newer = reports.takeReports(first)[0]!;
  reports.onConfirmed(newer.id, []);
  reports.onConfirmed(older!.id, []);
  expect(reports.confirmedMs(one)).toBe(1010);
  for (let id = 0; id < 25_000; id++) reports.touch(id.toString(16).padStart(16, '0') as SessionId);
  expect(reports.takeReports(first).map(({ sessions }) => sessions.length)).toEqual([
    10_000, 10_000, 5000,
  ]);
});

test('activity of a long-silent session is urgent, once no report is unanswered', () => {
  const { clock, reports } = setUp();
  reports.touch(one);
  reports.onConfirmed(reports.takeReports(first)[0]!.id, []);
  clock.nowMs = 2500;
  reports.touch(two);
  expect(reports.isUrgent).toBe(false);
  const [owed] = reports.takeReports(first);
  clock.nowMs = 2700;
  reports.touch(one);
  expect(reports.isUrgent).toBe(false);
  reports.onConfirmed(owed!.id, []);
  expect(reports.isUrgent).toBe(true);
  reports.onConfirmed(reports.takeReports(first)[0]!.id, []);
  expect(reports.isUrgent).toBe(false);
});

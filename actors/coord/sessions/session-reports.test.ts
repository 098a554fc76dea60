import { expect, test } from 'vitest';
import type { Ballot, SessionId } from '../../../protocol/core/ids.ts';
import { SessionReports } from './session-reports.ts';

const one = '0000000000000001' as SessionId;
const two = '0000000000000002' as SessionId;
const [first, second] = [257 as Ballot, 514 as Ballot];

function setUp() {
  const clock = { nowMs: 1000 };
  const reports = new SessionReports({
    clock: {
      monotonicMs: () => clock.nowMs,
      wallMs: () => 0,
      after: () => ({ cancel: () => undefined }),
    },
    resendMs: 200,
    firstId: 7,
    urgentAfterMs: () => 1600,
  });
  return { clock, reports };
}

test('a session is confirmed as of the time at which it was heard, once the leader has answered', () => {
  const { clock, reports } = setUp();
  reports.touch(one);
  clock.nowMs = 1150;
  const [report] = reports.take(first);
  expect(report).toEqual({ id: 8, agoMs: 150, sessions: [one] });
  reports.touch(one);
  expect(reports.confirmedMs(one)).toBe(undefined);
  clock.nowMs = 1300;
  reports.answered(8, []);
  expect(reports.confirmedMs(one)).toBe(1000);
  reports.ended(one);
  expect(reports.confirmedMs(one)).toBe(undefined);
});

test('what is not answered is told again with its age, to the next leader at once', () => {
  const { clock, reports } = setUp();
  reports.touch(one);
  expect(reports.take(first)).toHaveLength(1);
  clock.nowMs += 50;
  expect(reports.take(first)).toEqual([]);
  expect(reports.take(second)).toEqual([{ id: 8, agoMs: 50, sessions: [one] }]);
  clock.nowMs += 200;
  expect(reports.take(second)).toEqual([{ id: 8, agoMs: 250, sessions: [one] }]);
  clock.nowMs += 2000;
  expect(reports.take(second)).toEqual([]);
  reports.answered(8, []);
  expect(reports.confirmedMs(one)).toBe(undefined);
});

test('those that the leader may be about to end are not confirmed', () => {
  const { reports } = setUp();
  reports.touch(one);
  reports.touch(two);
  const [report] = reports.take(first);
  reports.answered(report!.id, [two]);
  expect(reports.confirmedMs(one)).toBe(1000);
  expect(reports.confirmedMs(two)).toBe(undefined);
});

test('an older word does not replace a newer one; very many sessions go in several messages', () => {
  const { clock, reports } = setUp();
  reports.touch(one);
  const [older] = reports.take(first);
  clock.nowMs += 10;
  reports.touch(one);
  const newer = reports.take(first)[0]!;
  reports.answered(newer.id, []);
  reports.answered(older!.id, []);
  expect(reports.confirmedMs(one)).toBe(1010);
  for (let id = 0; id < 25_000; id++) reports.touch(id.toString(16).padStart(16, '0') as SessionId);
  expect(reports.take(first).map(({ sessions }) => sessions.length)).toEqual([
    10_000, 10_000, 5000,
  ]);
});

test('news of a session that was silent for long is urgent, once the leader owes no answer', () => {
  const { clock, reports } = setUp();
  reports.touch(one);
  reports.answered(reports.take(first)[0]!.id, []);
  clock.nowMs = 2500;
  reports.touch(two);
  expect(reports.isUrgent).toBe(false);
  const [owed] = reports.take(first);
  clock.nowMs = 2700;
  reports.touch(one);
  expect(reports.isUrgent).toBe(false);
  reports.answered(owed!.id, []);
  expect(reports.isUrgent).toBe(true);
  reports.answered(reports.take(first)[0]!.id, []);
  expect(reports.isUrgent).toBe(false);
});

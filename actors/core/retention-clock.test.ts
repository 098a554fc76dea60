import { expect, test } from 'vitest';
import { type ClockState, RetentionClock } from './retention-clock.ts';

const DAY_MS = 86_400_000;

test('follows a step back at once, and a step forward only when it has lasted a day', () => {
  const time = { monotonicMs: 0, offsetMs: 100 * DAY_MS };
  const clock = new RetentionClock({
    monotonicMs: () => time.monotonicMs,
    uptimeMs: () => time.monotonicMs,
    wallMs: () => time.monotonicMs + time.offsetMs,
  });
  const readDays = (monotonicDays: number, offsetDays: number) => {
    Object.assign(time, { monotonicMs: monotonicDays * DAY_MS, offsetMs: offsetDays * DAY_MS });
    return clock.nowMs() / DAY_MS;
  };
  expect(readDays(1, 500)).toBe(101);
  expect(readDays(1.5, 100)).toBe(101.5);
  expect(readDays(2, 500)).toBe(102);
  expect(readDays(2.5, 500)).toBe(102.5);
  expect(readDays(3, 500)).toBe(503);
  expect(readDays(4, 50)).toBe(54);
});

/** A host whose true time begins at day 1000. All arguments and results are days. */
class TestHost {
  day = 1000;
  errorDays = 0;
  clock!: RetentionClock;
  private bootDay = 0;
  private stored: ClockState | undefined;

  constructor() {
    this.boot(0);
  }

  boot(offDays: number, errorDays = 0): void {
    this.day += offDays;
    this.errorDays = errorDays;
    this.bootDay = this.day;
    const uptimeMs = () => (this.day - this.bootDay) * DAY_MS;
    const wallMs = () => (this.day + this.errorDays) * DAY_MS;
    const save = (state: ClockState) => {
      this.stored = { ...structuredClone(state), uptimeMs: undefined };
    };
    const store = { stored: this.stored, save };
    this.clock = new RetentionClock({ monotonicMs: () => 0, uptimeMs, wallMs }, store);
  }

  run(days: number): number {
    this.day += days;
    return this.clock.nowMs() / DAY_MS;
  }

  hear(source: string, errorDays = 0, isProven = true): void {
    this.clock.onReport(source, { wallMs: (this.day + errorDays) * DAY_MS, isProven });
  }
}

test('a start a year ahead is on probation, also after another start, until it is corrected', () => {
  const host = new TestHost();
  host.boot(0, 365);
  expect(host.run(0.25)).toBe(1000.25);
  host.boot(0, 365);
  expect(host.run(0.25)).toBe(1000.5);
  expect([host.clock.suspectStepMs(), host.clock.report()]).toEqual([365 * DAY_MS, undefined]);
  host.boot(0);
  expect([host.run(0), host.clock.suspectStepMs()]).toEqual([1000.5, undefined]);
});

test('a machine that runs six hours on workdays keeps up, and is never suspect', () => {
  const host = new TestHost();
  for (let day = 0; day < 100; day++) {
    host.boot(day % 5 === 0 ? 2.75 : 0.75);
    expect(host.clock.suspectStepMs()).toBeUndefined();
    expect(host.run(0.25)).toBeGreaterThan(host.day - 5);
  }
  host.boot(0.75, 365);
  expect(host.run(0.75)).toBeLessThan(host.day);
});

test('a host that returns after months is trusted once a proven clock agrees', () => {
  const host = new TestHost();
  host.boot(90);
  host.hear('new', 0, false);
  expect(host.run(0)).toBe(1000);
  host.hear('old');
  expect([host.run(0), host.clock.suspectStepMs()]).toEqual([1090, undefined]);
});

test('a clock that others contradict stays on probation', () => {
  const host = new TestHost();
  host.boot(0, 365);
  host.hear('other');
  expect([host.run(30), host.clock.suspectStepMs()]).toEqual([1030, 365 * DAY_MS]);
});

test.each([365, -365])('one other clock that is %i days off is outvoted', (errorDays) => {
  const host = new TestHost();
  host.hear('wrong', errorDays);
  expect(host.run(0)).toBeLessThanOrEqual(1000);
  host.hear('right');
  expect([host.run(0), host.clock.stampMs()]).toEqual([1000, 1000 * DAY_MS]);
});

test('what is stamped after a month off, with a clock that was reset, keeps its week', () => {
  const host = new TestHost();
  host.boot(30, -1000);
  const stampedDay = host.clock.stampMs() / DAY_MS;
  host.boot(0);
  expect(host.run(6) - stampedDay).toBe(6);
  expect(host.run(1)).toBe(host.day);
});

test('a leader with a wrong clock passes the right time to its own host, and gets no echo', () => {
  const [leader, standby] = [new TestHost(), new TestHost()];
  for (const host of [leader, standby]) host.boot(0, 365);
  leader.hear('agent of another host');
  standby.clock.onReport('leader', leader.clock.report());
  standby.run(30);
  expect([standby.clock.suspectStepMs(), standby.clock.report()]).toEqual([
    365 * DAY_MS,
    undefined,
  ]);
});

import { expect, test } from 'vitest';
import { OrderSchedule } from './order-schedule.ts';
import { findRateLimit } from './rate-limit.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/** Fails every order, and returns their times. */
function fail(
  schedule: OrderSchedule,
  days: number,
  check: (minute: number) => string | undefined,
) {
  const times: number[] = [];
  for (let nowMs = 0; nowMs < days * DAY_MS; nowMs += MINUTE_MS) {
    schedule.recordCheck(check(nowMs / MINUTE_MS));
    if (nowMs < schedule.dueAtMs) continue;
    schedule.recordOrder(nowMs);
    schedule.recordFailure();
    times.push(nowMs);
  }
  return times;
}

test.each<[string, (minute: number) => string | undefined]>([
  ['the name leads elsewhere', () => 'name'],
  ['only the CA fails to reach the ingress', () => undefined],
  ['the addresses keep changing', (minute) => `name ${minute}`],
  ['the check keeps passing and failing', (minute) => (minute % 2 ? 'name' : undefined)],
])("Let's Encrypt does not pause a name if %s", (_, check) => {
  const times = fail(new OrderSchedule(0), 365, check);
  // Three validations for each order, of which one a day is forgiven.
  const counts = times.map((atMs, index) => 3 * (index + 1) - Math.floor(atMs / DAY_MS));
  expect(Math.max(...counts)).toBeLessThanOrEqual(600);
  expect(times.at(-1)).toBeGreaterThan(361 * DAY_MS);
});

test('the delay doubles to four orders a day', () => {
  const minutes = fail(new OrderSchedule(0), 1, () => 'name').map((atMs) => atMs / MINUTE_MS);
  expect(minutes).toEqual([1, 11, 31, 71, 151, 311, 631, 991, 1351]);
});

test.each([
  [14, undefined],
  [14, 'name at another address'],
  [200, undefined],
])('after %i days, the order follows when the check finds %s', (days, obstacle) => {
  const schedule = new OrderSchedule(0);
  const lastMs = fail(schedule, days, () => 'name').at(-1)!;
  schedule.recordCheck(obstacle);
  expect(schedule.dueAtMs).toBeLessThanOrEqual(lastMs + 10 * MINUTE_MS);
});

test('a repair does not end a rate limit', () => {
  const schedule = new OrderSchedule(0);
  schedule.recordCheck('name');
  schedule.recordFailure(DAY_MS);
  schedule.recordCheck(undefined);
  expect(schedule.dueAtMs).toBe(DAY_MS);
});

/** The new process starts at `nowMs` by the wall clock, and the old one has started at `originMs`. */
function restart(old: OrderSchedule, originMs: number, nowMs: number): OrderSchedule {
  const schedule = new OrderSchedule(0);
  schedule.restore(JSON.parse(JSON.stringify(old.save(originMs))), nowMs);
  return schedule;
}

test.each(['name', undefined])(
  'restarts do not get a name paused if the check finds %s',
  (found) => {
    let [schedule, originMs] = [new OrderSchedule(0), 0];
    const times: number[] = [];
    for (let nowMs = MINUTE_MS; nowMs < 60 * DAY_MS; nowMs += 5 * MINUTE_MS) {
      schedule.recordCheck(found);
      if (nowMs - originMs >= schedule.dueAtMs) {
        schedule.recordOrder(nowMs - originMs);
        schedule.recordFailure();
        times.push(nowMs);
      }
      [schedule, originMs] = [restart(schedule, originMs, nowMs), nowMs];
    }
    expect(times.slice(0, 3).map((atMs) => atMs / MINUTE_MS)).toEqual([1, 11, 21]);
    expect(times).toHaveLength(150 + 19);
  },
);

test('a restart ends a long delay, but no rate limit', () => {
  const schedule = new OrderSchedule(0);
  const lastMs = fail(schedule, 60, () => undefined).at(-1)!;
  expect(restart(schedule, 0, lastMs).dueAtMs).toBe(10 * MINUTE_MS);
  schedule.recordFailure(lastMs + DAY_MS);
  expect(restart(schedule, 0, lastMs).dueAtMs).toBe(DAY_MS);
});

test('a wall clock that was set back does not postpone the orders', () => {
  const schedule = new OrderSchedule(0);
  schedule.recordOrder(0);
  schedule.recordFailure();
  expect(restart(schedule, 365 * DAY_MS, 0).dueAtMs).toBe(10 * MINUTE_MS);
});

const link = `https://portal.example/sfe/v1/unpause?jwt=${'aB_-.'.repeat(70)}x`;
const retryAtMs = Date.UTC(2030, 0, 2, 3, 4, 5);

test.each([
  ['too many, retry after 2030-01-02 03:04:05 UTC: see https://ca.example/limits', { retryAtMs }],
  ['too many. Retry after 2030-01-02T03:04:05Z: see https://ca.example/limits', { retryAtMs }],
  [`Please visit: ${link}`, { resumeUrl: link }],
  ['Service busy', {}],
])('reads the rate limit %s', (detail, expected) => {
  const error = `HTTP 429 urn:ietf:params:acme:error:rateLimited - ${detail} (ca=https://ca.example/dir)`;
  expect(findRateLimit(error)).toEqual({ text: detail.replace(link, '...'), ...expected });
  expect(findRateLimit(error.replace('rateLimited', 'connection'))).toBeUndefined();
});

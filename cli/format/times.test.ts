import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createTimeParser, formatLocalTime } from './times.ts';

beforeEach(() => void vi.stubEnv('TZ', 'Europe/Berlin'));
afterEach(() => void vi.unstubAllEnvs());

/** The day before daylight saving time starts in that zone. */
const now = () => Date.parse('2027-03-27T15:00+01:00');

test.each([
  ['future', '22:00', '2027-03-27 22:00:00'],
  ['future', '8:30', '2027-03-28 08:30:00'],
  ['future', 'midnight', '2027-03-28 00:00:00'],
  ['future', 'tomorrow noon', '2027-03-28 12:00:00'],
  ['future', '24h', '2027-03-28 16:00:00'],
  ['future', 'now+90', '2027-03-27 15:01:30'],
  ['future', '2027-07-01T08:00Z', '2027-07-01 10:00:00'],
  ['past', '22:00', '2027-03-26 22:00:00'],
  ['past', 'yesterday', '2027-03-26 00:00:00'],
  ['past', '2days', '2027-03-25 15:00:00'],
  ['past', '2027-01-31', '2027-01-31 00:00:00'],
] as const)('in the %s, %s is %s', (towards, text, expected) => {
  expect(formatLocalTime(createTimeParser(towards, now)(text))).toBe(expected);
});

test.each(['', '22', '25:00', '2027-02-30', '2027-13-01', '3 months', 'soon'])(
  '%j is rejected',
  (text) => {
    expect(() => createTimeParser('future', now)(text)).toThrow(/Expected a time such as/);
  },
);

import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createTimeParser, formatLocalTime, formatTimeWithOffset } from './times.ts';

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
  ['future', '1h30m', '2027-03-27 16:30:00'],
  ['future', '8pm', '2027-03-27 20:00:00'],
  ['future', 'Tomorrow 12:30 AM', '2027-03-28 00:30:00'],
  ['future', '2:30', '2027-03-28 03:30:00'],
  ['future', '13:00 UTC', '2027-03-28 15:00:00'],
  ['future', 'now + 01:30:00', '2027-03-27 16:30:00'],
  ['future', '2027-01-31 08:00:00+01:00', '2027-01-31 08:00:00'],
  ['future', '2027-01-31 08:00:00,123456789 -0030', '2027-01-31 09:30:00'],
  ['future', '2 hours ago', '2027-03-27 13:00:00'],
  ['past', 'in 5 min', '2027-03-27 15:05:00'],
  ['past', '22:00', '2027-03-26 22:00:00'],
  ['past', 'yesterday', '2027-03-26 00:00:00'],
  ['past', '2days', '2027-03-25 15:00:00'],
  ['past', '2027-01-31', '2027-01-31 00:00:00'],
] as const)('in the %s, %s is %s', (towards, text, expected) => {
  expect(formatLocalTime(createTimeParser(towards, now)(text))).toBe(expected);
});

test.each([
  '',
  '22',
  '25:00',
  '2027-02-30',
  '2027-13-01',
  '3 months',
  'soon',
  '2027-02-30T08:00Z',
  '2027-01-31T24:30Z',
  '8:00 CET',
  '13pm',
  '5M',
  '25:00:00',
  '0080-01-01',
  '999999999w',
])('%j is rejected', (text) => {
  expect(() => createTimeParser('future', now)(text)).toThrow(/Expected a time such as/);
});

test('a written time that daylight saving skips is rejected', () => {
  expect(() => createTimeParser('future', now)('2027-03-28 2:30')).toThrow(/Daylight saving skips/);
});

test.each(['BST', 'Europe/Berlim', 'CET-1CEST'])(
  'with TZ=%s, only a local time is rejected',
  (zone) => {
    vi.stubEnv('TZ', zone);
    const parse = createTimeParser('future', now);
    expect(() => parse('22:00')).toThrow(/unknown or ambiguous time zone/);
    expect([parse('1h'), parse('15:00Z')]).toEqual([now() + 3_600_000, now() + 3_600_000]);
  },
);

test('a date is accepted exactly if it exists, and its offset is applied', async () => {
  const pad = (value: number) => String(value).padStart(2, '0');
  const upTo = (max: number, min = 0) => fc.integer({ min, max });
  const dates = fc.tuple(upTo(2100, 1971), upTo(13), fc.oneof(upTo(32), upTo(31, 28)));
  const offsets = fc.tuple(fc.constantFrom(1, -1), upTo(14), upTo(59));
  const spellings = fc.tuple(
    fc.constantFrom('T', ' '),
    fc.constantFrom('', ' '),
    fc.constantFrom('', ':'),
  );
  const parse = createTimeParser('past', now);
  await fc.assert(
    fc.property(
      dates,
      upTo(23),
      offsets,
      spellings,
      (date, hour, [sign, hours, minutes], [t, gap, colon]) => {
        const [year, month, day] = date;
        const offset = `${sign < 0 ? '-' : '+'}${pad(hours)}${colon}${pad(minutes)}`;
        const text = `${year}-${pad(month)}-${pad(day)}${t}${pad(hour)}:07${gap}${offset}`;
        const lastDay = new Date(Date.UTC(year, month, 0)).getUTCDate();
        if (month < 1 || month > 12 || day < 1 || day > lastDay)
          expect(() => parse(text)).toThrow(/no day/);
        else
          expect(parse(text)).toBe(
            Date.UTC(year, month - 1, day, hour - sign * hours, 7 - sign * minutes),
          );
      },
    ),
    { numRuns: 500 },
  );
});

test('a printed time is read back in any zone', async () => {
  const zones = fc.constantFrom(...Intl.supportedValuesOf('timeZone'));
  await fc.assert(
    fc.property(zones, fc.integer({ min: 1e9, max: 2e9 }), (zone, atSeconds) => {
      vi.stubEnv('TZ', zone);
      for (const format of [formatLocalTime, formatTimeWithOffset])
        expect(createTimeParser('past', now)(format(atSeconds * 1000))).toBe(atSeconds * 1000);
    }),
  );
});

test.each([
  ['Europe/Berlin', '2027-10-30T23:59:59Z', '2027-10-31 01:59:59'],
  ['Europe/Berlin', '2027-10-31T00:00:00Z', '2027-10-31 02:00:00 +02:00'],
  ['Europe/Berlin', '2027-10-31T01:00:00Z', '2027-10-31 02:00:00 +01:00'],
  ['Europe/Berlin', '2027-10-31T01:59:59Z', '2027-10-31 02:59:59 +01:00'],
  ['Europe/Berlin', '2027-10-31T02:00:00Z', '2027-10-31 03:00:00'],
  ['Europe/Berlin', '2027-03-28T00:59:59Z', '2027-03-28 01:59:59'],
  ['Europe/Berlin', '2027-03-28T01:00:00Z', '2027-03-28 03:00:00'],
  ['Europe/London', '2027-10-31T01:30:00Z', '2027-10-31 01:30:00 UTC'],
  ['America/St_Johns', '2027-11-07T05:00:00Z', '2027-11-07 01:30:00 -03:30'],
  // Its clocks go back by half an hour.
  ['Australia/Lord_Howe', '2027-04-03T14:15:00Z', '2027-04-04 01:15:00'],
  ['Australia/Lord_Howe', '2027-04-03T15:15:00Z', '2027-04-04 01:45:00 +10:30'],
])('in %s, %s is printed as %s', (zone, time, text) => {
  vi.stubEnv('TZ', zone);
  expect(formatLocalTime(Date.parse(time))).toBe(text);
  expect(createTimeParser('past', now)(text)).toBe(Date.parse(time));
});

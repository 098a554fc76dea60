import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Calendar, createCheckedCalendar } from './calendar.ts';

// Berlin skips 2:00 to 3:00 on 28 March 2027, and repeats that hour on 31 October. Times here are
// UTC.
test.each([
  ['in its zone', '0 9 * * *', '01-01T00:00', ['01-01T08:00', '01-02T08:00']],
  ['on the day or the weekday', '0 9 5 * mon', '01-01T00:00', ['01-04T08:00', '01-05T08:00']],
  ['after a skipped hour', '30 2 * * *', '03-27T12:00', ['03-28T01:00', '03-29T00:30']],
  [
    'once in an hour that comes twice',
    '30 2,14 * * *',
    '10-30T20:00',
    ['10-31T00:30', '10-31T13:30'],
  ],
  ['not again during the repeated hour', '30 2 * * *', '10-31T01:10', ['11-01T01:30']],
  ['hourly in both', '30 * * * *', '10-31T00:00', ['10-31T00:30', '10-31T01:30', '10-31T02:30']],
])('%s: %s', (_, expression, from, expected) => {
  const calendar = new Calendar(expression, 'Europe/Berlin');
  let atMs = Date.parse(`2027-${from}Z`);
  for (const time of expected) {
    atMs = calendar.after(atMs)!;
    expect(new Date(atMs).toISOString()).toBe(`2027-${time}:00.000Z`);
  }
});

test.each(['BST', 'ist', 'AST', 'CST', 'PST', 'EST', 'CEST', 'UTC+1', 'Europe/Berlim'])(
  'a new schedule cannot have the zone %s',
  (zone) => expect(() => createCheckedCalendar('@daily', zone)).toThrow(/such as Europe\/Berlin/),
);

test.each(['0 0 12 ? * 2', '0 12 * * ? *'])(
  'a new schedule cannot be %j of Quartz or AWS',
  (text) => {
    expect(() => createCheckedCalendar(text, 'UTC')).toThrow(/instead of \?/);
  },
);

test('a stored schedule keeps its times', () => {
  const fromMs = Date.parse('2027-01-05T13:00Z');
  expect(new Calendar('0 3 1 7 *', 'BST').after(fromMs)).toBe(Date.parse('2027-06-30T21:00Z'));
  expect(new Calendar('0 0 12 * * ?', 'UTC').after(fromMs)).toBe(Date.parse('2027-01-06T12:00Z'));
});

test('a schedule is due at its local time in any zone, and no abbreviation names a place', async () => {
  const zones = fc.constantFrom('UTC', 'CET', ...Intl.supportedValuesOf('timeZone'));
  const abbreviations = fc.stringMatching(/^[A-Z][DS]T$/).filter((name) => name !== 'HST');
  await fc.assert(
    fc.property(
      zones,
      abbreviations,
      fc.integer({ min: 1.8e9, max: 2e9 }),
      (timeZone, short, seconds) => {
        const atMs = createCheckedCalendar('30 12 * * *', timeZone).after(seconds * 1000)!;
        expect(new Date(atMs).toLocaleTimeString('en-GB', { timeZone })).toBe('12:30:00');
        expect(() => createCheckedCalendar('@daily', short)).toThrow(/no time zone/);
      },
    ),
  );
});

test('many calendars take little memory, and each keeps its own times and zone', () => {
  setFlagsFromString('--expose-gc');
  const readHeapBytes = () => {
    runInNewContext('gc')();
    return process.memoryUsage().heapUsed;
  };
  const beforeBytes = readHeapBytes();
  const calendars = Array.from(
    { length: 120 },
    (_, index) => new Calendar(`${index % 60} 9 * * *`, index < 60 ? 'UTC' : 'Asia/Tokyo'),
  );
  expect(readHeapBytes() - beforeBytes).toBeLessThan(120 * 40_000);
  const fromMs = Date.parse('2026-12-31T23:00Z');
  expect(calendars.map((calendar) => (calendar.after(fromMs)! - fromMs) / 60_000)).toEqual(
    calendars.map((_, index) => (index < 60 ? 600 + index : index)),
  );
});

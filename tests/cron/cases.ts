/** The expressions that are compared with Debian's cron, and the periods in which they run. */

export interface Period {
  readonly name: string;
  readonly timeZone: string;
  /** Runs after `fromMs` and before `untilMs` count. */
  readonly fromMs: number;
  readonly untilMs: number;
  readonly expressions: readonly string[];
}

const HOUR_MS = 3_600_000;

/** Returns one expression for each of the space-separated values, which replace `_`. */
function fill(template: string, values: string): string[] {
  return values
    .trim()
    .split(/\s+/)
    .map((value) => template.replace('_', value));
}

const minutes = [
  ...fill(
    '_ * * * *',
    `* 0 59 07 007 1,2,30 30,2,2 10-14 5-5 0-59 */1 */7 */15 */59 */60 */61 */015 3-40/9 0-59/30 10-12/20
     1-3,50-52 5,*/20 */20,*/25 1-9/2,30-40/5 50-10 50-10/5 50-10,30 60 -1 0-60 5/15 /15 */0 */ */-1 1- 1,,2 1, ,1
     1-2-3 */2/3 1.5 *5 ** *-5 1~5 x jan ? H +5 0x10 1e1`,
  ),
  ...['  */20   *  * * * ', '*/20\t*\t*\t*\t*', '* * * *', '*', '0 */20 * * * *'],
];

const hours = [
  ...fill('15 _ * * *', '* 0 23 9-17 */2 */5 */24 */25 1-23/6 0,12 22-23,0-2 22-2 24 0-24 ?'),
  ...['*/20 9-10 * * *', '* 5 * * *', '@hourly'],
];

const days = [
  // Month ends and the leap day.
  ...fill('0 0 _ * *', '1 28 29 30 31 1,15 28-31 */10 */31 */32 2-30/7 25-5 0 32 0-5 L 15W'),
  ...fill('0 0 29 _ *', '2 feb 1-3'),
  ...['0 0 30 2 *', '0 0 31 4,6 *', '0 0 31 2-4 *', '59 23 31 12 *', '0 0 28-31 2 *'],
  ...fill(
    '0 0 1 _ *',
    `1 12 */3 */5 */12 */13 2-12/2 jan DEC Jul jan,jul mar-may jan-dec/4 feb-4 1,jun nov-feb */feb 0 13 january sept mon`,
  ),
  ...fill(
    '0 0 * 1-2 _',
    `0 7 0,7 1 6 1-5 0-6 0-7 1-7 5-7 6-7 7-7 0-0 6-0 7-1 5-1 */2 */3 */7 */8 1-7/2 0-7/7 1-7/3 sun SUN Mon sat,sun
     mon-fri MON-FRI mon-fri/2 mon-5 1,wed sun-sat sun-sun sun-tue mon-sun fri-sun sat-sun fri-mon 8 1/2 monday tues mo jan
     fri#2 5#2 5L ? +1`,
  ),
  // Day of month or day of week, unless one of them begins with a star.
  ...fill('0 0 _ 1-4 mon', '13 1,15 1-7 1-31 1-31/2 */2 */1 */10 *,1 1,* 1,*/10 */10,2 ?'),
  ...fill('0 0 13 1-4 _', 'fri 0-6 0-7 1-5 */2 */1 */7 0-6/2 *,1 1,* ?'),
  ...['0 0 1-7 * */7', '0 0 */2 1-4 */2', '0 0 30 2 mon', '0 0 29 2 */7', '0 0 */100,1-7 * mon'],
  ...['0 0 25-5 1-2 mon', '0 0 13 1-4 5-1', '0 0 31 * sun'],
  ...['@yearly', '@annually', '@monthly', '@weekly', '@daily', '@midnight', '@reboot'],
  ...['@DAILY', '@Weekly', '@minutely', '@', 'daily'],
];

const aroundClockChanges = [
  ...fill('30 _ * * *', '0 1 2 3 23 1-3 0-23 2,14 * */2 2,*'),
  ...fill('0 _ * * *', '0 1 2 3 2,3 * */2'),
  ...fill('_ 2 * * *', '15 59 15,45 0-59/20 */20'),
  ...['*/20 * * * *', '*/20 1-3 * * *', '15,45 * * * *', '30 2 * * sun', '30 2 * * sat'],
  ...['@hourly', '@daily'],
];

/** Each zone, and the times (UTC) at which its clocks go forward and back. */
const clockChanges = [
  ['Europe/Berlin', '2025-03-30T01:00', '2025-10-26T01:00'],
  ['America/New_York', '2025-03-09T07:00', '2025-11-02T06:00'],
  // From midnight, and to midnight.
  ['America/Santiago', '2024-09-08T04:00', '2024-04-07T03:00'],
  ['America/Nuuk', '2025-03-30T01:00', '2025-10-26T01:00'],
  // By half an hour, and by two hours.
  ['Australia/Lord_Howe', '2025-10-04T15:30', '2025-04-05T15:00'],
  ['Antarctica/Troll', '2025-03-30T01:00', '2025-10-26T01:00'],
] as const;

function definePeriod(
  name: string,
  timeZone: string,
  from: string,
  hoursLong: number,
  expressions: readonly string[],
): Period {
  const fromMs = Date.parse(`${from}Z`);
  return { name, timeZone, fromMs, untilMs: fromMs + hoursLong * HOUR_MS, expressions };
}

export const periods: readonly Period[] = [
  definePeriod('minutes', 'UTC', '2024-01-01T00:00', 2.5, minutes),
  definePeriod('hours', 'Asia/Kathmandu', '2024-01-01T00:00', 50, hours),
  definePeriod('days', 'UTC', '2023-12-25T00:00', 375 * 24, days),
  ...clockChanges.flatMap(([timeZone, ...changes]) =>
    changes.map((change, at) => {
      const name = `${timeZone} ${at === 0 ? 'forward' : 'back'}`;
      const period = definePeriod(name, timeZone, change, 4, aroundClockChanges);
      return { ...period, fromMs: period.fromMs - 4 * HOUR_MS };
    }),
  ),
];

/**
 * Formats runs as the minutes from each to the next, beginning at the start of the period, with
 * repetitions folded: `5 (1 59)×3`.
 */
export function formatRuns({ fromMs }: Period, timesMs: readonly number[]): string {
  const offsets = timesMs.map((atMs) => Math.floor((atMs - fromMs) / 60_000));
  return fold(offsets.map((offset, at) => offset - (offsets[at - 1] ?? 0))) || 'never';
}

const FOLDED_LENGTH_MAX = 24;

function fold(gaps: readonly number[]): string {
  const parts: string[] = [];
  for (let at = 0; at < gaps.length;) {
    let best = { length: 1, count: 1 };
    for (let length = 1; length <= FOLDED_LENGTH_MAX; length++) {
      let end = at + length;
      while (end < gaps.length && gaps[end] === gaps[end - length]) end++;
      const count = Math.floor((end - at) / length);
      if (count > 1 && length * count > best.length * best.count) best = { length, count };
    }
    const unit = best.length === 1 ? gaps[at] : `(${fold(gaps.slice(at, at + best.length))})`;
    parts.push(best.count === 1 ? `${unit}` : `${unit}×${best.count}`);
    at += best.length * best.count;
  }
  return parts.join(' ');
}

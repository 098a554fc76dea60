/** Parses and formats points in time, in the time zone of this process (TZ). */
import { InvalidArgumentError } from 'commander';
import { formatLocalOffset, isLocalTimeRepeated, isTimeZone } from '#protocol/core/time-zones.ts';
import { DAY_MS, parseSeconds } from '#protocol/core/units.ts';

const daysFromToday: Readonly<Record<string, number>> = { yesterday: -1, today: 0, tomorrow: 1 };
const DAY = String.raw`(?<day>yesterday|today|tomorrow|\d{4}-\d\d-\d\d)`;
const CLOCK = String.raw`(?<hours>\d\d?)(?::(?<minutes>[0-5]\d)(?::(?<seconds>[0-5]\d(?:[.,]\d+)?))?)? ?(?<half>[ap]m)?`;
const ZONE = String.raw`(?<zone>z|utc|gmt|(?<offsetHours>[+-](?:0\d|1[0-4]))(?::?(?<offsetMinutes>[0-5]\d))?)`;
const CALENDAR_TIME = new RegExp(`^(?:${DAY}(?:[t ]|$))?(?:${CLOCK} ?${ZONE}?)?$`);
const RELATIVE_TIME = /^(?:(?:now ?)?([+-]) ?|(in) )?(.+?)( ago)?$/i;
/** The end of the year 9999. */
const TIME_MS_MAX = 253_402_300_799_999;

type CalendarFields = Readonly<Record<string, string | undefined>>;

/**
 * Returns an option parser for times such as `now`, `22:00`, `tomorrow 8am`, `2027-01-31`,
 * `2027-01-31 08:00+01:00`, `1h30m` and `now+90minutes`. The result is in Unix milliseconds.
 * `towards` decides whether `22:00` and `2h` are in the future or the past. The parser throws
 * InvalidArgumentError.
 */
export function createTimeParser(
  towards: 'future' | 'past',
  now: () => number = Date.now,
): (text: string) => number {
  const sign = towards === 'future' ? 1 : -1;
  return (text) => {
    const input = text.trim().replace(/\s+/g, ' ');
    const named = input
      .toLowerCase()
      .replace(/midnight/, '0:00')
      .replace(/noon/, '12:00');
    if (named === 'now') return now();
    const fields = CALENDAR_TIME.exec(named)?.groups;
    const atMs = fields
      ? resolveCalendarTime(fields, now(), sign)
      : parseRelativeTime(input, now(), sign);
    if (atMs !== undefined && atMs >= 0 && atMs <= TIME_MS_MAX) return Math.round(atMs);
    const day = towards === 'future' ? 'tomorrow' : 'yesterday';
    throw new InvalidArgumentError(
      `Expected a time such as 22:00, ${day}, "${day} 8:30", 2027-01-31T08:00 or 2h. A zone is Z, UTC or an offset such as +01:00.`,
    );
  };
}

function parseRelativeTime(input: string, nowMs: number, sign: number): number | undefined {
  const [, operator, ahead, duration = '', ago] = RELATIVE_TIME.exec(input) ?? [];
  const seconds = parseSeconds(duration);
  if (seconds === undefined || ((operator ?? ahead) && ago)) return undefined;
  // Without a sign, `2027` and `25:00:00` are more likely slips for a date or a time of day.
  if (operator === undefined && /\d$/.test(duration)) return undefined;
  const isPast = operator ? operator === '-' : ago || (!ahead && sign < 0);
  return nowMs + (isPast ? -1000 : 1000) * seconds;
}

function resolveCalendarTime(
  fields: CalendarFields,
  nowMs: number,
  sign: number,
): number | undefined {
  const { day, zone, offsetHours = '+0', offsetMinutes = 0 } = fields;
  const clockMs = readClockMs(fields);
  if (clockMs === undefined || (day ?? fields.hours) === undefined) return undefined;
  if (zone === undefined) requireKnownLocalZone();
  const offsetMs =
    Number(`${offsetHours[0]}60000`) * (Math.abs(Number(offsetHours)) * 60 + Number(offsetMinutes));
  // A "wall" time is what a clock in the zone shows, counted as if it were UTC.
  const toWallMs = (atMs: number) =>
    atMs + (zone ? offsetMs : -60_000 * new Date(atMs).getTimezoneOffset());
  const fromWallMs = (wallMs: number) =>
    zone ? wallMs - offsetMs : new Date(new Date(wallMs).toISOString().slice(0, -1)).getTime();
  const days = daysFromToday[day ?? 'today'];
  if (days !== undefined) {
    const wallMs = (Math.floor(toWallMs(nowMs) / DAY_MS) + days) * DAY_MS + clockMs;
    // As in a schedule, a time that daylight saving skips is made up, so a daily script goes on.
    const atMs = fromWallMs(wallMs);
    return day === undefined && (atMs - nowMs) * sign < 0
      ? fromWallMs(wallMs + sign * DAY_MS)
      : atMs;
  }
  const dayMs = Date.parse(day!);
  // Date silently turns 30 February into a day in March.
  if (Number.isNaN(dayMs) || !new Date(dayMs).toISOString().startsWith(day!))
    throw new InvalidArgumentError(`There is no day ${day}. Expected a time such as 2027-01-31.`);
  const atMs = fromWallMs(dayMs + clockMs);
  if (atMs < 0 || fields.hours === undefined || toWallMs(atMs) === dayMs + clockMs) return atMs;
  throw new InvalidArgumentError(
    `Daylight saving skips this time on ${day}. Choose another, or add an offset such as +01:00.`,
  );
}

/** Returns the time since midnight. */
function readClockMs({ hours, minutes, seconds = '0', half }: CalendarFields): number | undefined {
  if (hours === undefined) return 0;
  const hour = Number(hours);
  // A bare `22` could mean an hour of the day or a number of seconds.
  const isValid = half ? hour >= 1 && hour <= 12 : hour <= 23 && minutes !== undefined;
  if (!isValid) return undefined;
  const fullHours = half ? (hour % 12) + (half === 'pm' ? 12 : 0) : hour;
  const secondsMs = Math.floor(Number(`${seconds.replace(',', '.')}e3`));
  return (fullHours * 60 + Number(minutes ?? 0)) * 60_000 + secondsMs;
}

/**
 * Throws InvalidArgumentError if Node reads TZ otherwise than the system does. It takes `BST` for
 * Bangladesh, and an unknown name or a POSIX rule with daylight saving for UTC.
 */
export function requireKnownLocalZone(): void {
  const zone = process.env.TZ?.replace(/^:?(posix\/)?/, '');
  // A file, a fixed offset such as `UTC0`, and the two abbreviations that the system knows too.
  if (!zone || /^(\/.*|[A-Z]{3,4}[+-]?\d\d?|EST|MST)$/.test(zone) || isTimeZone(zone)) return;
  throw new InvalidArgumentError(
    `The variable TZ has the unknown or ambiguous time zone ${JSON.stringify(zone)}. Set it to a name such as Europe/Berlin or UTC.`,
  );
}

const padDigits = (value: number, count = 2) => String(value).padStart(count, '0');

/** `2027-01-31` */
export function formatLocalDate(atMs: number): string {
  const date = new Date(atMs);
  return `${date.getFullYear()}-${padDigits(date.getMonth() + 1)}-${padDigits(date.getDate())}`;
}

/** `08:30:00.250` */
export function formatLocalClock(atMs: number): string {
  const date = new Date(atMs);
  return `${date.toTimeString().slice(0, 8)}.${padDigits(date.getMilliseconds(), 3)}`;
}

const formatDateAndClock = (atMs: number) =>
  `${formatLocalDate(atMs)} ${formatLocalClock(atMs).slice(0, 8)}`;

/** `2027-01-31 08:30:00`, with the offset if daylight saving repeats that time. */
export function formatLocalTime(atMs: number): string {
  return isLocalTimeRepeated(atMs) ? formatTimeWithOffset(atMs) : formatDateAndClock(atMs);
}

/** `2027-01-31 08:30:00 +01:00`, for a local time that is printed beside the name of a zone. */
export function formatTimeWithOffset(atMs: number): string {
  return `${formatDateAndClock(atMs)} ${formatLocalOffset(atMs)}`;
}

/** Parses and formats points in time, in the time zone of this process (TZ). */
import { InvalidArgumentError } from 'commander';

const unitsMs = {
  seconds: 1000,
  minutes: 60_000,
  hours: 3_600_000,
  days: 86_400_000,
  weeks: 604_800_000,
};
const daysFromToday: Readonly<Record<string, number>> = { yesterday: -1, today: 0, tomorrow: 1 };
const RELATIVE_TIME = /^(?:now)?([+-])?(\d{1,9}(?:\.\d+)?) ?([a-z]*)$/;
const CALENDAR_TIME =
  /^(yesterday|today|tomorrow|\d{4}-\d\d-\d\d)?[t ]?(?:([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?)?$/;
const ISO_TIME = /^\d{4}-\d\d-\d\dt[\d:.]+(z|[+-]\d\d:\d\d)$/;

/**
 * Returns an option parser for times such as `now`, `22:00`, `tomorrow 8:30`, `2027-01-31`,
 * `2027-01-31T08:00Z`, `2h` and `now+90minutes`. The result is in Unix milliseconds. `towards`
 * decides whether `22:00` and `2h` are in the future or the past. The parser throws
 * InvalidArgumentError.
 */
export function createTimeParser(
  towards: 'future' | 'past',
  now: () => number = Date.now,
): (text: string) => number {
  const sign = towards === 'future' ? 1 : -1;
  return (text) => {
    const input = text.trim().toLowerCase().replace('midnight', '0:00').replace('noon', '12:00');
    if (input === 'now') return now();
    const atMs = ISO_TIME.test(input)
      ? Date.parse(input.toUpperCase())
      : (parseRelativeTime(input, now(), sign) ?? parseCalendarTime(input, now(), sign));
    if (atMs !== undefined && atMs >= 0) return Math.round(atMs);
    const day = towards === 'future' ? 'tomorrow' : 'yesterday';
    throw new InvalidArgumentError(
      `Expected a time such as 22:00, ${day}, "${day} 8:30", 2027-01-31T08:00 or 2h.`,
    );
  };
}

function parseRelativeTime(input: string, nowMs: number, sign: number): number | undefined {
  const [, explicitSign, count, unit = ''] = RELATIVE_TIME.exec(input) ?? [];
  // Reject a bare `22`: it could mean an hour of the day or a number of seconds.
  if (count === undefined || (explicitSign === undefined && unit === '')) return undefined;
  const unitMs = Object.entries(unitsMs).find(([name]) => name.startsWith(unit))?.[1];
  return (
    unitMs &&
    nowMs +
      (explicitSign === undefined ? sign : Number(`${explicitSign}1`)) * Number(count) * unitMs
  );
}

function parseCalendarTime(input: string, nowMs: number, sign: number): number | undefined {
  const [, day, hours, minutes = 0, seconds = 0] = CALENDAR_TIME.exec(input) ?? [];
  if (day === undefined && hours === undefined) return undefined;
  const days = daysFromToday[day ?? 'today'];
  const date = new Date(days === undefined ? `${day}T12:00` : nowMs);
  // Date silently turns 30 February into a day in March.
  if (days === undefined && formatLocalDate(date.getTime()) !== day) return undefined;
  const after = (more: number) =>
    new Date(
      date.getFullYear(),
      date.getMonth(),
      date.getDate() + more,
      Number(hours ?? 0),
      Number(minutes),
      Number(seconds),
    ).getTime();
  const atMs = after(days ?? 0);
  return day === undefined && (atMs - nowMs) * sign < 0 ? after(sign) : atMs;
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

/** `2027-01-31 08:30:00` */
export function formatLocalTime(atMs: number): string {
  return `${formatLocalDate(atMs)} ${formatLocalClock(atMs).slice(0, 8)}`;
}

/** Times as people type and read them: in the zone of this process (TZ). */
import { InvalidArgumentError } from 'commander';

const unitsMs = {
  seconds: 1000,
  minutes: 60_000,
  hours: 3_600_000,
  days: 86_400_000,
  weeks: 604_800_000,
};
const daysFromToday: Readonly<Record<string, number>> = { yesterday: -1, today: 0, tomorrow: 1 };
const spanForm = /^(?:now)?([+-])?(\d{1,9}(?:\.\d+)?) ?([a-z]*)$/;
const calendarForm =
  /^(yesterday|today|tomorrow|\d{4}-\d\d-\d\d)?[t ]?(?:([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?)?$/;
const zonedForm = /^\d{4}-\d\d-\d\dt[\d:.]+(z|[+-]\d\d:\d\d)$/;

/**
 * A reader of options: `now`, `22:00`, `tomorrow 8:30`, `2027-01-31`, `2027-01-31T08:00Z`, `2h`, `now+90minutes`; gives
 * ms since 1970. `towards` says where `22:00` and `2h` lie. Throws InvalidArgumentError.
 */
export function momentValue(
  towards: 'future' | 'past',
  now: () => number = Date.now,
): (text: string) => number {
  const sign = towards === 'future' ? 1 : -1;
  return (text) => {
    const words = text.trim().toLowerCase().replace('midnight', '0:00').replace('noon', '12:00');
    if (words === 'now') return now();
    const atMs = zonedForm.test(words)
      ? Date.parse(words.toUpperCase())
      : (afterSpan(words, now(), sign) ?? byCalendar(words, now(), sign));
    if (atMs !== undefined && atMs >= 0) return Math.round(atMs);
    const day = towards === 'future' ? 'tomorrow' : 'yesterday';
    throw new InvalidArgumentError(
      `Expected a time such as 22:00, ${day}, "${day} 8:30", 2027-01-31T08:00 or 2h.`,
    );
  };
}

function afterSpan(words: string, nowMs: number, sign: number): number | undefined {
  const [, given, count, unit = ''] = spanForm.exec(words) ?? [];
  // A bare 22 may be an hour of the day as well as seconds.
  if (count === undefined || (given === undefined && unit === '')) return undefined;
  const unitMs = Object.entries(unitsMs).find(([name]) => name.startsWith(unit))?.[1];
  return (
    unitMs && nowMs + (given === undefined ? sign : Number(`${given}1`)) * Number(count) * unitMs
  );
}

function byCalendar(words: string, nowMs: number, sign: number): number | undefined {
  const [, day, hours, minutes = 0, seconds = 0] = calendarForm.exec(words) ?? [];
  if (day === undefined && hours === undefined) return undefined;
  const days = daysFromToday[day ?? 'today'];
  const date = new Date(days === undefined ? `${day}T12:00` : nowMs);
  // Date takes the 30th of February for a day in March.
  if (days === undefined && localDate(date.getTime()) !== day) return undefined;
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

const digits = (value: number, count = 2) => String(value).padStart(count, '0');

/** `2027-01-31` */
export function localDate(atMs: number): string {
  const date = new Date(atMs);
  return `${date.getFullYear()}-${digits(date.getMonth() + 1)}-${digits(date.getDate())}`;
}

/** `08:30:00.250` */
export function localClock(atMs: number): string {
  const date = new Date(atMs);
  return `${date.toTimeString().slice(0, 8)}.${digits(date.getMilliseconds(), 3)}`;
}

/** `2027-01-31 08:30:00` */
export function localTime(atMs: number): string {
  return `${localDate(atMs)} ${localClock(atMs).slice(0, 8)}`;
}

/** Formats a point in time like strftime(3) in the C locale, in the time zone of this process. */

import { DAY_MS } from '#protocol/core/units.ts';

const DAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ');
const MONTHS =
  'January February March April May June July August September October November December'.split(
    ' ',
  );
const composites: Readonly<Record<string, string>> = {
  c: '%a %b %e %T %Y',
  D: '%m/%d/%y',
  F: '%Y-%m-%d',
  h: '%b',
  r: '%I:%M:%S %p',
  R: '%H:%M',
  T: '%H:%M:%S',
  x: '%D',
  X: '%T',
};

/** A text, or a number with its width and padding. */
type Part = string | readonly [value: number, width: number, padding?: string];

const parts: Readonly<Record<string, (date: Date) => Part>> = {
  a: (date) => DAYS[date.getDay()]!.slice(0, 3),
  A: (date) => DAYS[date.getDay()]!,
  b: (date) => MONTHS[date.getMonth()]!.slice(0, 3),
  B: (date) => MONTHS[date.getMonth()]!,
  C: (date) => [Math.floor(date.getFullYear() / 100), 2],
  d: (date) => [date.getDate(), 2],
  e: (date) => [date.getDate(), 2, ' '],
  g: (date) => [findThursday(date).getFullYear() % 100, 2],
  G: (date) => [findThursday(date).getFullYear(), 4],
  H: (date) => [date.getHours(), 2],
  I: (date) => [date.getHours() % 12 || 12, 2],
  j: (date) => [getDayOfYear(date) + 1, 3],
  k: (date) => [date.getHours(), 2, ' '],
  l: (date) => [date.getHours() % 12 || 12, 2, ' '],
  m: (date) => [date.getMonth() + 1, 2],
  M: (date) => [date.getMinutes(), 2],
  n: () => '\n',
  p: (date) => (date.getHours() < 12 ? 'AM' : 'PM'),
  P: (date) => (date.getHours() < 12 ? 'am' : 'pm'),
  s: (date) => [Math.floor(date.getTime() / 1000), 1],
  S: (date) => [date.getSeconds(), 2],
  t: () => '\t',
  u: (date) => [date.getDay() || 7, 1],
  U: (date) => [Math.floor((getDayOfYear(date) + 7 - date.getDay()) / 7), 2],
  V: (date) => [Math.floor(getDayOfYear(findThursday(date)) / 7) + 1, 2],
  w: (date) => [date.getDay(), 1],
  W: (date) => [Math.floor((getDayOfYear(date) + 8 - (date.getDay() || 7)) / 7), 2],
  y: (date) => [date.getFullYear() % 100, 2],
  Y: (date) => [date.getFullYear(), 4],
  z: (date) => date.toTimeString().slice(12, 17),
  Z: (date) => date.toLocaleTimeString('en-US', { timeZoneName: 'short' }).split(' ').at(-1)!,
  '%': () => '%',
};
const paddings: Readonly<Record<string, string>> = { '-': '', _: ' ', 0: '0' };

/** Supports GNU's flags `-`, `_`, `0` and `^`. An unknown conversion is left as it is. */
export function formatStrftime(format: string, atMs: number): string {
  const date = new Date(atMs);
  return format.replace(/%([-_0^]?)[EO]?(.)/g, (whole, flag: string, letter: string) => {
    const composite = composites[letter];
    const part = composite ? formatStrftime(composite, atMs) : (parts[letter]?.(date) ?? whole);
    if (typeof part === 'string') return flag === '^' ? part.toUpperCase() : part;
    const [value, width, padding = '0'] = part;
    return String(value).padStart(width, paddings[flag] ?? padding);
  });
}

/** The number of local calendar days since 1970. */
export function getDayNumber(date: Date): number {
  return Date.UTC(date.getFullYear(), date.getMonth(), date.getDate()) / DAY_MS;
}

function getDayOfYear(date: Date): number {
  return getDayNumber(date) - getDayNumber(new Date(date.getFullYear(), 0, 1));
}

/** In ISO 8601, a week belongs to the year of its Thursday. */
function findThursday(date: Date): Date {
  return new Date(date.getFullYear(), date.getMonth(), date.getDate() + 4 - (date.getDay() || 7));
}

/**
 * The units of sizes and durations, and their grammars, wherever users type them. Each parser
 * returns undefined for invalid input. Browsers load this file, so it imports no library.
 */

/** In bytes. */
export const MIB: number = 1024 ** 2;
export const GIB: number = 1024 ** 3;

export const MINUTE_MS = 60_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;
export const DAY_SECONDS = 86_400;

export const SIZE_EXPECTED = 'Expected a size such as 512 (MiB), 64m, 512Mi or 1.5g.';
export const TIME_EXPECTED =
  'Expected a time such as 30, 90s, 5m or 1h. 1h30m and 01:30:00 work too.';

const NUMBER = String.raw`\d{1,15}(?:\.\d+)?|\.\d+`;
export const SIZE: RegExp = new RegExp(`^(${NUMBER}) *(?:([kmgt])i?b?|(b))?$`, 'i');

/** A bare number is MiB. As in Docker and Slurm, every unit is binary: `1.5g` and `1.5GB` are 1536. */
export function parseMebibytes(text: string): number | undefined {
  const [, count, prefix, bytes] = SIZE.exec(text.trim()) ?? [];
  if (count === undefined) return undefined;
  return Number(count) * 1024 ** ('bkmgt'.indexOf((prefix ?? bytes ?? 'm').toLowerCase()) - 2);
}

/** Months and years are missing, because their length varies. */
const TIME_UNITS: readonly (readonly [names: RegExp, seconds: number])[] = [
  [/^(w|wks?|weeks?)$/i, 604_800],
  [/^(d|days?)$/i, 86_400],
  [/^(h|hrs?|hours?)$/i, 3600],
  // A capital M is a month in systemd and elsewhere.
  [/^m$/, 60],
  [/^(mins?|minutes?)$/i, 60],
  [/^(s|secs?|seconds?)$/i, 1],
  [/^(ms|msecs?|milliseconds?)$/i, 1e-3],
  [/^[uµμ]s$/, 1e-6],
  [/^ns$/, 1e-9],
];
const BARE_NUMBER = new RegExp(`^(${NUMBER})$`);
const TERM = new RegExp(String.raw`(${NUMBER}) *(\p{L}+) *`, 'guy');
/** Two parts are not enough: `1:30` is hours and minutes to some, and minutes and seconds to Slurm. */
const CLOCK = /^(?:(\d{1,9})-)?(\d{1,9}):([0-5]\d):([0-5]\d)$/;

/** Parses `90`, `90s`, `1.5h`, `5 min`, `1h30m`, `01:30:00` or `2-12:00:00` into seconds. */
export function parseSeconds(written: string): number | undefined {
  const text = written.trim();
  if (BARE_NUMBER.test(text)) return Number(text);
  const [, days = 0, hours, minutes, seconds] = CLOCK.exec(text) ?? [];
  if (hours === undefined) return sumTerms(text);
  return ((Number(days) * 24 + Number(hours)) * 60 + Number(minutes)) * 60 + Number(seconds);
}

/** Units must descend, because `1m30m` is more likely a slip than 31 minutes. */
function sumTerms(text: string): number | undefined {
  let [sum, length, previousSeconds] = [0, 0, Number.POSITIVE_INFINITY];
  for (const [term, count, unit] of text.matchAll(TERM)) {
    const unitSeconds = TIME_UNITS.find(([names]) => names.test(unit!))?.[1];
    if (unitSeconds === undefined || unitSeconds >= previousSeconds) return undefined;
    sum += Number(count) * unitSeconds;
    length += term.length;
    previousSeconds = unitSeconds;
  }
  // Rounded, because 1.1 * 3600 is 3960.0000000000005.
  return length > 0 && length === text.length ? Number(sum.toPrecision(15)) : undefined;
}

/** How users write time zones, and how the command line and the web UI print the reader's own. */
import { DAY_MS } from './units.ts';

/**
 * `Intl` also accepts Java's old aliases, by which `BST` is Bangladesh and `AST` Alaska. These are
 * the three-letter names of the time zone database, without `EST` and `MST`: they have no daylight
 * saving, unlike most places whose time is called so.
 */
const THREE_LETTER_NAMES = /^(UTC|UCT|GMT|CET|EET|MET|WET|HST|PRC|ROC|ROK)$/i;

/** Whether users may write this name. Stored schedules are not checked again. */
export function isTimeZone(name: string): boolean {
  if (/^[a-z]{3}$/i.test(name)) return THREE_LETTER_NAMES.test(name);
  try {
    new Intl.DateTimeFormat('en', { timeZone: name });
    return true;
  } catch {
    return false;
  }
}

/** The offset of the reader's zone at that time. It is positive east of Greenwich. */
const getLocalOffsetMs = (atMs: number) => -60_000 * new Date(atMs).getTimezoneOffset();

/**
 * Returns `UTC` or an offset such as `+01:00`, which options that take a time read back. An
 * abbreviation would not do: `IST` is India, Ireland and Israel.
 */
export function formatLocalOffset(atMs: number): string {
  const offsetMs = getLocalOffsetMs(atMs);
  if (offsetMs === 0) return 'UTC';
  const absoluteMs = Math.abs(offsetMs);
  return `${offsetMs < 0 ? '-' : '+'}${new Date(absoluteMs).toISOString().slice(11, 16)}`;
}

/** Whether the reader's clock shows this time twice, because it is set back in that night. */
export function isLocalTimeRepeated(atMs: number): boolean {
  const offsetMs = getLocalOffsetMs(atMs);
  return [atMs - DAY_MS, atMs + DAY_MS]
    .map(getLocalOffsetMs)
    .some(
      (otherMs) => otherMs !== offsetMs && getLocalOffsetMs(atMs + offsetMs - otherMs) === otherMs,
    );
}

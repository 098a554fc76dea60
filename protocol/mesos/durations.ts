/** Durations as Mesos writes them in queries, flags and an executor's environment: `1.5secs`. */
import { MesozooError } from '../core/errors.ts';

const NANOSECONDS = new Map([
  ['weeks', 604_800e9],
  ['days', 86_400e9],
  ['hrs', 3600e9],
  ['mins', 60e9],
  ['secs', 1e9],
  ['ms', 1e6],
  ['us', 1e3],
  ['ns', 1],
]);

/** Throws BAD_REQUEST with Mesos' text: `Invalid duration '1'`. */
export function parseDurationMs(text: string): number {
  const refused = (why: string) => new MesozooError('BAD_REQUEST', why);
  const unitAt = text.search(/[^\d.]/);
  if (unitAt === -1) throw refused(`Invalid duration '${text}'`);
  const [digits, unit] = [text.slice(0, unitAt), text.slice(unitAt)];
  if (digits === '' || Number.isNaN(Number(digits)))
    throw refused(`Failed to convert '${digits}' to number`);
  const each = NANOSECONDS.get(unit);
  if (each === undefined)
    throw refused(
      `Unknown duration unit '${unit}'; supported units are 'ns', 'us', 'ms', 'secs', 'mins', 'hrs', 'days', and 'weeks'`,
    );
  const nanoseconds = Number(digits) * each;
  if (nanoseconds > 2 ** 63)
    throw refused(
      "Argument out of the range that a Duration can represent due to int64_t's size limit",
    );
  return nanoseconds / 1e6;
}

/** In the greatest unit that gives a whole number: `15mins`, `1500ms`. */
export function formatDuration(durationMs: number): string {
  const nanoseconds = Math.round(durationMs * 1e6);
  for (const [unit, each] of NANOSECONDS)
    if (nanoseconds !== 0 && nanoseconds % each === 0) return `${nanoseconds / each}${unit}`;
  return '0ns';
}

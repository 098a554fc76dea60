/**
 * Parses and formats Mesos durations such as `1.5secs`, used in queries, flags and executor
 * environments.
 */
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

/** Throws BAD_REQUEST with Mesos' error text, such as `Invalid duration '1'`. */
export function parseDurationMs(text: string): number {
  const badRequest = (message: string) => new MesozooError('BAD_REQUEST', message);
  const unitAt = text.search(/[^\d.]/);
  if (unitAt === -1) throw badRequest(`Invalid duration '${text}'`);
  const [digits, unit] = [text.slice(0, unitAt), text.slice(unitAt)];
  if (digits === '' || Number.isNaN(Number(digits)))
    throw badRequest(`Failed to convert '${digits}' to number`);
  const unitNs = NANOSECONDS.get(unit);
  if (unitNs === undefined)
    throw badRequest(
      `Unknown duration unit '${unit}'; supported units are 'ns', 'us', 'ms', 'secs', 'mins', 'hrs', 'days', and 'weeks'`,
    );
  const nanoseconds = Number(digits) * unitNs;
  if (nanoseconds > 2 ** 63)
    throw badRequest(
      "Argument out of the range that a Duration can represent due to int64_t's size limit",
    );
  return nanoseconds / 1e6;
}

/** Uses the largest unit that gives an integer: `15mins`, `1500ms`. */
export function formatDuration(durationMs: number): string {
  const nanoseconds = Math.round(durationMs * 1e6);
  for (const [unit, unitNs] of NANOSECONDS)
    if (nanoseconds !== 0 && nanoseconds % unitNs === 0) return `${nanoseconds / unitNs}${unit}`;
  return '0ns';
}

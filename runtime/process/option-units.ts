/** Lets the options of servers and of `mesozoo up` take sizes and durations as all other options do. */
import { parseMebibytes, parseSeconds } from '#protocol/core/units.ts';

/**
 * Returns the number that `text` means in the unit that the option's name has, such as `300` for
 * `agentRemoveSeconds` and `5min`. Any other text is returned as it is, for the option's schema.
 */
export function convertUnit(option: string, text: string): string {
  if (!Number.isNaN(Number(text))) return text;
  if (/^(mem|disk)$|Mib$/.test(option)) return String(parseMebibytes(text) ?? text);
  const seconds = /Seconds(Max)?$|Days$/.test(option) ? parseSeconds(text) : undefined;
  if (seconds === undefined) return text;
  return String(option.endsWith('Days') ? seconds / 86_400 : seconds);
}

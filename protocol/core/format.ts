/** Formats durations and sizes for the command line and the web UI. */

/** `0.04s`, `4.0s`, `42s`, `3m 12s`, `2h`, `3d 4h`: at most two units. Negative durations count as zero. */
export function formatDuration(durationMs: number): string {
  const seconds = Math.max(0, durationMs) / 1000;
  if (seconds < 10) return `${seconds.toFixed(seconds >= 0.005 && seconds < 0.095 ? 2 : 1)}s`;
  if (seconds < 60) return `${Math.floor(seconds)}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return joinUnits(minutes, 'm', Math.floor(seconds % 60), 's');
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return joinUnits(hours, 'h', minutes % 60, 'm');
  return joinUnits(Math.floor(hours / 24), 'd', hours % 24, 'h');
}

function joinUnits(major: number, majorUnit: string, minor: number, minorUnit: string): string {
  return minor === 0 ? `${major}${majorUnit}` : `${major}${majorUnit} ${minor}${minorUnit}`;
}

/** `512 MiB`, `1.5 GiB`, `6.9 TiB` */
export function formatMebibytes(sizeMiB: number): string {
  if (sizeMiB < 1024) return `${Math.round(sizeMiB)} MiB`;
  const [size, unit] = sizeMiB < 1024 ** 2 ? [sizeMiB / 1024, 'GiB'] : [sizeMiB / 1024 ** 2, 'TiB'];
  return `${Number(size.toFixed(1))} ${unit}`;
}

/** `1 task`, `2 tasks`. The count may be formatted already, as in `31,540 tasks`. */
export function pluralize(count: number | string, one: string, several = `${one}s`): string {
  return `${count} ${String(count) === '1' ? one : several}`;
}

/** `a, b and 3 more`. Pass `count` if `names` has only the first of them. */
export function formatList(
  names: readonly string[],
  shownMax: number,
  count = names.length,
): string {
  const shown = names.slice(0, shownMax);
  return `${shown.join(', ')}${count > shown.length ? ` and ${count - shown.length} more` : ''}`;
}

/** Cuts the text after `lengthMax` UTF-16 units, and then appends an ellipsis. */
export function shorten(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}

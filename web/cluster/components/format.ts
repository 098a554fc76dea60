/** Formats numbers and resource amounts with their units. */

import type { VolumeView } from '../../../protocol/cluster/volume-api.ts';
import { UNLIMITED_SIZE } from '../../../protocol/cluster/volume-usage.ts';
import { formatMebibytes, pluralize as pluralizeText } from '../../../protocol/core/format.ts';
import type { TaskStats } from '../../../protocol/tasks/exec-api.ts';
import { replaceIds } from '../../../protocol/tasks/text/abbreviate.ts';

const numbers = new Intl.NumberFormat('en', { maximumFractionDigits: 2 });

/** `31,540` */
export function formatNumber(number: number): string {
  return numbers.format(number);
}

/** `1 task`, `31,540 tasks` */
export function pluralize(number: number, one: string, several?: string): string {
  return pluralizeText(formatNumber(number), one, several);
}

/**
 * Formats a ratio as `97 %`, or a dash if it is undefined. Never rounds up to 100 % or down to 0 %.
 */
export function formatPercent(ratio: number | null | undefined): string {
  if (ratio === null || ratio === undefined) return '–';
  const whole = Math.round(ratio * 100);
  if (whole === 0 && ratio > 0) return '< 1 %';
  return whole === 100 && ratio < 1 ? `${Math.floor(ratio * 1000) / 10} %` : `${whole} %`;
}

const resourceNames: Readonly<Record<string, string>> = {
  cpus: 'CPUs',
  mem: 'memory',
  gpus: 'GPUs',
};
export const formatResourceName = (name: string) => resourceNames[name] ?? name;

/** `4 CPUs`, `8 GiB`, `1 GPU`, `10 GiB of disk` */
export function formatAmount(name: string, number: number): string {
  if (name === 'mem') return formatMebibytes(number);
  if (name === 'disk') return `${formatMebibytes(number)} of disk`;
  const one = { cpus: 'CPU', gpus: 'GPU', ports: 'port' }[name];
  return one === undefined ? `${formatNumber(number)} ${name}` : pluralize(number, one);
}

/** `96 of 160 CPUs`, `2 GiB of 8 GiB` */
export function formatPart(name: string, part: number, whole: number): string {
  return name === 'mem' || name === 'disk'
    ? `${formatMebibytes(part)} of ${formatMebibytes(whole)}`
    : `${formatNumber(part)} of ${formatAmount(name, whole)}`;
}

/** `usedMiB` is absent until the agent has measured the volume. */
export function formatVolumeUsage({ usedMiB, sizeMiB }: VolumeView): string {
  if (sizeMiB === UNLIMITED_SIZE)
    return usedMiB === undefined ? 'no limit' : `${formatMebibytes(usedMiB)} used, no limit`;
  return usedMiB === undefined ? formatMebibytes(sizeMiB) : formatPart('disk', usedMiB, sizeMiB);
}

/**
 * Formats the non-zero amounts, such as `4 CPUs, 8 GiB`. Returns an empty string if there are none.
 */
export function formatResources(amounts: object): string {
  return Object.entries(amounts)
    .filter(([, number]) => typeof number === 'number' && number > 0)
    .map(([name, number]) => formatAmount(name, number))
    .join(', ');
}

/** `87% load, 30 GiB`, or '' without figures. */
export function formatGpuUsage({ gpuLoadPercent, gpuMemMiB }: NonNullable<TaskStats['used']>) {
  const load = gpuLoadPercent !== undefined && `${gpuLoadPercent}% load`;
  return [load, gpuMemMiB !== undefined && formatMebibytes(gpuMemMiB)].filter(Boolean).join(', ');
}

/** `512 B`, `1.5 MiB` */
export function formatBytes(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const size = bytes / 1024 ** power;
  return `${Number(size.toFixed(size < 100 ? 1 : 0))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

/** Words a master's error as the pages do: without the request's field, full ids or `TASK_` states. */
export function formatMessage(message: string): string {
  return replaceIds(message, [])
    .replace(/^(the (field|key) "[^"]+" is not valid|queue|resources(\.\w+)?|priority): /, '')
    .replace(/^(Invalid input|Too (big|small)): /, '')
    .replace(/\bTASK_([A-Z]+)\b/g, (_, state: string) => state.toLowerCase())
    .replace(/\.$/, '');
}

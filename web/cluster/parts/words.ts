/** Numbers in words: each has its unit. */

const numbers = new Intl.NumberFormat('en', { maximumFractionDigits: 2 });

/** `31,540` */
export function count(number: number): string {
  return numbers.format(number);
}

/** `1 task`, `2 tasks` */
export function plural(number: number, one: string, several = `${one}s`): string {
  return `${count(number)} ${number === 1 ? one : several}`;
}

/** `0.4 s`, `12 s`, `14 m`, `2 h 54 m`, `3 d 2 h` */
export function duration(ms: number): string {
  const seconds = Math.max(0, ms) / 1000;
  if (seconds < 1) return `${Number(seconds.toFixed(seconds < 0.1 ? 2 : 1))} s`;
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} m`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return minutes % 60 === 0 ? `${hours} h` : `${hours} h ${minutes % 60} m`;
  const days = Math.floor(hours / 24);
  return hours % 24 === 0 ? `${days} d` : `${days} d ${hours % 24} h`;
}

/** `512 MiB`, `6.9 TiB` */
export function mebibytes(number: number): string {
  const [size, unit] =
    number >= 1024 ** 2
      ? [number / 1024 ** 2, 'TiB']
      : number >= 1024
        ? [number / 1024, 'GiB']
        : [number, 'MiB'];
  return `${count(Number(size.toFixed(size < 100 ? 1 : 0)))} ${unit}`;
}

/** `97 %`; a dash for 0 ÷ 0. Nearly all is not all, and a little not nothing. */
export function percent(ratio: number | null | undefined): string {
  if (ratio === null || ratio === undefined) return '–';
  const whole = Math.round(ratio * 100);
  if (whole === 0 && ratio > 0) return '< 1 %';
  return whole === 100 && ratio < 1 ? `${Math.floor(ratio * 1000) / 10} %` : `${whole} %`;
}

const resourceNames: Readonly<Record<string, string>> = { mem: 'memory', gpus: 'GPUs' };
export const resourceName = (name: string) => resourceNames[name] ?? name;

/** `4 cpus`, `8 GiB`, `1 GPU`, `10 GiB of disk` */
export function amount(name: string, number: number): string {
  if (name === 'mem') return mebibytes(number);
  if (name === 'disk') return `${mebibytes(number)} of disk`;
  const one = { cpus: 'cpu', gpus: 'GPU', ports: 'port' }[name];
  return one === undefined ? `${count(number)} ${name}` : plural(number, one);
}

/** `96 of 160 cpus`, `2 GiB of 8 GiB` */
export function partOf(name: string, part: number, whole: number): string {
  return name === 'mem' || name === 'disk'
    ? `${mebibytes(part)} of ${mebibytes(whole)}`
    : `${count(part)} of ${amount(name, whole)}`;
}

/** `4 cpus, 8 GiB`: those of which there is something. Empty where there is nothing. */
export function resources(amounts: object): string {
  return Object.entries(amounts)
    .filter(([, number]) => typeof number === 'number' && number > 0)
    .map(([name, number]) => amount(name, number))
    .join(', ');
}

/** Formats the sizes of sources. */

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** `312 B`, `1.5 KiB`, `28.6 MiB` */
export function formatBytes(bytes: number): string {
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${Number((bytes / 1024 ** power).toFixed(1))} ${UNITS[power]}`;
}

/** `12,345`. `toLocaleString` would take longer to load than a small upload takes. */
export function formatCount(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',');
}

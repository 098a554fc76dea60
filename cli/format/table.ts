/**
 * Formats tables and numbers. Cell values may be untrusted and are sanitized; only `paint` can add
 * colours.
 */

import { sanitize } from './sanitize.ts';
import { measureWidth, truncate } from './text-width.ts';

const COLUMN_GAP = '  ';

export interface Column<Row> {
  readonly title: string;
  readonly align?: 'left' | 'right';
  /** Allows cells to be truncated to this width if the table is too wide. */
  readonly minWidth?: number;
  readonly value: (row: Row) => string | number | undefined;
  /** Adds colours to the cell's text. */
  readonly paint?: (text: string, row: Row) => string;
}

/**
 * Renders a table that ends with a newline. Undefined values print as `-`. To fit `maxWidth`,
 * columns that have a `minWidth` are truncated.
 */
export function formatTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  maxWidth = Number.POSITIVE_INFINITY,
): string {
  const cells = rows.map((row) =>
    columns.map((column) => sanitize(String(column.value(row) ?? '-'))),
  );
  const widths = columns.map((column, index) =>
    cells.reduce(
      (most, row) => Math.max(most, measureWidth(row[index]!)),
      measureWidth(column.title),
    ),
  );
  shrinkColumns(columns, widths, maxWidth);
  const line = (texts: readonly string[], row?: Row) =>
    texts
      .map((cell, index) => {
        const text = truncate(cell, widths[index]!);
        const { align, paint } = columns[index]!;
        const space = ' '.repeat(widths[index]! - measureWidth(text));
        const painted = row === undefined ? text : (paint?.(text, row) ?? text);
        return align === 'right' ? space + painted : painted + space;
      })
      .join(COLUMN_GAP)
      .trimEnd();
  const head = line(columns.map((column) => column.title));
  return `${[head, ...cells.map((texts, index) => line(texts, rows[index]))].join('\n')}\n`;
}

/** Narrows the widest truncatable column, one character at a time, until the table fits or none can shrink. */
function shrinkColumns<Row>(
  columns: readonly Column<Row>[],
  widths: number[],
  maxWidth: number,
): void {
  const total = widths.reduce((sum, width) => sum + width, COLUMN_GAP.length * (widths.length - 1));
  for (let excess = total - maxWidth; excess > 0; excess--) {
    const candidates = widths.map((width, index) =>
      width > (columns[index]!.minWidth ?? width) ? width : 0,
    );
    const widest = Math.max(...candidates);
    if (widest === 0) return;
    widths[candidates.indexOf(widest)] = widest - 1;
  }
}

export function formatPercent(ratio: number | null): string {
  return ratio === null ? '-' : `${formatNumber(ratio * 100, 1)} %`;
}

export function formatNumber(value: number, decimals: number): string {
  return String(Number(value.toFixed(decimals)));
}

/** Renders aligned `name  value` lines. */
export function formatPairs(rows: readonly (readonly [name: string, value: string])[]): string {
  const width = Math.max(...rows.map(([name]) => measureWidth(sanitize(name))));
  return rows
    .map(
      ([name, value]) =>
        `${sanitize(name)}${' '.repeat(width - measureWidth(sanitize(name)))}  ${sanitize(value)}\n`,
    )
    .join('');
}

/**
 * Formats tables and numbers. Cell values may be untrusted and are sanitized; only `paint` can add
 * colours.
 */

import { sanitize } from './sanitize.ts';
import { measureWidth, truncate } from './text-width.ts';

const COLUMN_GAP = '  ';
const PRINTABLE_ASCII = /^[ -~]*$/;

export interface Column<Row> {
  readonly title: string;
  readonly align?: 'left' | 'right';
  /** Allows cells to be truncated to this width if the table is too wide. */
  readonly minWidth?: number;
  readonly value: (row: Row) => string | number | undefined;
  /** Adds colours to the cell's text. */
  readonly paint?: (text: string, row: Row) => string;
}

/** Equal values in consecutive rows share a cell, so that a long table measures and pads few. */
interface Cell {
  readonly value: string | number | undefined;
  readonly text: string;
  readonly width: number;
}

/**
 * Renders a table that ends with a newline. Undefined values print as `-`. To fit `maxWidth`,
 * columns that have a `minWidth` are truncated.
 *
 * To print a table in parts, pass the same `widths`, at first empty, for each. Only the first part
 * has the head, and later ones keep its widths as far as their values fit.
 */
export function formatTable<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  maxWidth = Number.POSITIVE_INFINITY,
  widths: number[] = [],
): string {
  const hasHead = widths.length === 0;
  const titles = columns.map(({ title }) => createCell(title));
  const cells = columns.map((column) => listCells(column, rows));
  for (const [index, own] of cells.entries())
    widths[index] = own.reduce(
      (most, { width }) => Math.max(most, width),
      widths[index] ?? titles[index]!.width,
    );
  shrinkColumns(columns, widths, maxWidth);
  const renderers = columns.map((column, index) => createRenderer(column, widths[index]!));
  const joinLine = (texts: readonly string[]) => texts.join(COLUMN_GAP).trimEnd();
  const head = joinLine(renderers.map((render, index) => render(titles[index]!)));
  const lines = rows.map((row, at) =>
    joinLine(renderers.map((render, index) => render(cells[index]![at]!, row))),
  );
  return (hasHead ? [head] : []).concat(lines, '').join('\n');
}

function listCells<Row>(column: Column<Row>, rows: readonly Row[]): Cell[] {
  let cell = createCell(undefined);
  return rows.map((row) => {
    const value = column.value(row);
    if (value !== cell.value) cell = createCell(value);
    return cell;
  });
}

function createCell(value: Cell['value']): Cell {
  const raw = String(value ?? '-');
  if (PRINTABLE_ASCII.test(raw)) return { value, text: raw, width: raw.length };
  const text = sanitize(raw);
  return { value, text, width: measureWidth(text) };
}

/** Returns a function that truncates, paints and pads the column's cells. The title has no row. */
function createRenderer<Row>(
  { align, paint }: Column<Row>,
  columnWidth: number,
): (cell: Cell, row?: Row) => string {
  let previous: Cell | undefined;
  let rendered = '';
  return (cell, row) => {
    if (cell === previous && paint === undefined) return rendered;
    const { text, width } =
      cell.width > columnWidth ? createCell(truncate(cell.text, columnWidth)) : cell;
    const space = ' '.repeat(columnWidth - width);
    const painted = row === undefined ? text : (paint?.(text, row) ?? text);
    previous = cell;
    rendered = align === 'right' ? space + painted : painted + space;
    return rendered;
  };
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

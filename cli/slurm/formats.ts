/**
 * Slurm's table formats: `%.18i %j` or `JobID:10,Name` for squeue and sinfo, and `JobID%20,State`
 * for sacct.
 */
import { keepControls, sanitize } from '../format/sanitize.ts';
import { failUsage } from './command.ts';
import type { Options } from './getopt.ts';

/** In the order of `%all`. */
const LETTERS = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ';

type Value<Row> = (row: Row) => string | number | undefined;

/**
 * `letter` selects the field in `--format`, and `name` in `--Format`; either may be empty. Rows
 * are sorted by `order`, or else by `value`.
 */
export type Field<Row> = readonly [
  letter: string,
  name: string,
  header: string,
  value: Value<Row>,
  order?: Value<Row>,
];

/** Parses groups of four words: letter, name, header and value. `-` is an empty word. */
export function parseConstantFields<Row>(table: string): Field<Row>[] {
  return [...table.matchAll(/(\S+) (\S+) (\S+) (\S+)/g)].map((match) => {
    const [, letter, name, header, value] = match.map((word) => (word === '-' ? '' : word));
    return [letter!, name!, header!, () => value];
  });
}

export type Order<Row> = readonly { readonly field: Field<Row>; readonly sign: number }[];

/** Each key is a field's letter, after an optional `+` or `-`. Throws BAD_ARGUMENT. */
export function parseOrder<Row>(
  fields: readonly Field<Row>[],
  keys: readonly string[],
): Order<Row> {
  return keys.map((key) => {
    const name = key.replace(/^[+-]/, '');
    const field =
      fields.find(([letter]) => letter && letter === name) ??
      findField(fields, name) ??
      failUsage(`Invalid sort specification: ${key}`);
    return { field, sign: key.startsWith('-') ? -1 : 1 };
  });
}

/** Compares only the distinct values of a key. Each pass is stable, so the last key goes first. */
export function sortRows<Row>(order: Order<Row>, rows: readonly Row[]): Row[] {
  let sorted = [...rows];
  for (const { field, sign } of order.toReversed()) {
    const value = field[4] ?? field[3];
    const groups = Map.groupBy(sorted, (row) => value(row) ?? '');
    if (groups.size === 1) continue;
    const keys = [...groups.keys()].sort((a, b) => (a < b ? -sign : sign));
    sorted = keys.flatMap((key) => groups.get(key)!);
  }
  return sorted;
}

function findField<Row>(fields: readonly Field<Row>[], key: string): Field<Row> | undefined {
  return fields.find(([, name]) => name && name.toLowerCase() === key.trim().toLowerCase());
}

export interface Column<Row> {
  readonly field: Field<Row>;
  /** 0 means no padding; `widest` is the width of the longest cell. */
  readonly width: number | 'widest';
  readonly alignsRight: boolean;
}
export type Format<Row> = readonly (Column<Row> | string)[];

/** Throws BAD_ARGUMENT for an unknown field. */
export function parseFormat<Row>(
  fields: readonly Field<Row>[],
  options: Options,
  defaultFormat: string,
): Format<Row> {
  const isAll = /^all:?$/i.test(options.get('Format') ?? '');
  if (options.has('Format') && !isAll)
    return options
      .get('Format')!
      .split(',')
      .flatMap((word) => {
        const [, key = '', dot, width = 20, suffix = ''] =
          /^([^:]*)(?::(\.?)(\d{0,4})(.*))?$/s.exec(word)!;
        const field =
          findField(fields, key) ??
          failUsage(
            `Invalid format specification: ${key}; supported: ${fields.flatMap(([, name]) => name || []).join()}`,
          );
        return [{ field, width: Number(width), alignsRight: dot === '.' }, suffix];
      });
  const letters = [...LETTERS].flatMap((letter) =>
    fields.some((field) => field[0] === letter) ? `%${letter}` : [],
  );
  const chosen = isAll ? '%all' : (options.get('format') ?? defaultFormat);
  const text = chosen.replace(/^%all$/, letters.join('|'));
  return [...text.matchAll(/%-?(\.?)(#|\d{0,4})(.?)|[^%]+/gs)].map(([whole, dot, width, key]) => {
    if (key === undefined || key === '%') return key ?? whole;
    const field =
      fields.find(([letter]) => letter && letter === key) ??
      failUsage(`Invalid format specification: ${whole}; supported: ${letters.join(' ')}`);
    return { field, width: width === '#' ? 'widest' : Number(width), alignsRight: dot === '.' };
  });
}

export function listFields<Row>(format: Format<Row>): Field<Row>[] {
  return format.flatMap((part) => (typeof part === 'string' ? [] : [part.field]));
}

export function formatRows<Row>(
  format: Format<Row>,
  rows: readonly Row[],
  options: Options,
): string[] {
  const lines = new Array<string>(rows.length + 1).fill('');
  let literal = '';
  for (const part of format) {
    if (typeof part === 'string') literal += keepControls(part);
    else {
      appendColumn(lines, literal, part, rows);
      literal = '';
    }
  }
  return lines.slice(options.has('noheader') ? 1 : 0).map((line) => line + literal);
}

/** The first line is the header. Most cells equal the one above, and are padded only once. */
function appendColumn<Row>(
  lines: string[],
  prefix: string,
  column: Column<Row>,
  rows: readonly Row[],
): void {
  const [, , header, value] = column.field;
  const cells = [header].concat(rows.map((row) => `${value(row) ?? '(null)'}`));
  const width =
    column.width === 'widest'
      ? cells.reduce((max, { length }) => Math.max(max, length), 0)
      : column.width;
  let text = '';
  for (let at = 0; at < cells.length; at++) {
    const cell = cells[at]!;
    if (at === 0 || cell !== cells[at - 1])
      text = prefix + sanitize(width === 0 ? cell : fitCell(cell, width, column.alignsRight));
    lines[at] += text;
  }
}

/** Keyed by header. A negative width aligns left. */
export type AccountingFields<Row> = Readonly<
  Record<string, readonly [width: number, value: Value<Row>]>
>;

export const ACCOUNTING_OPTIONS = 'n|noheader p|parsable P|parsable2';

/**
 * Returns a formatter for the given fields: case-insensitive names or prefixes, each with an
 * optional `%WIDTH`. Throws BAD_ARGUMENT immediately for an unknown field. Only the formatter's
 * first result has the head, so that a table can be printed in parts.
 */
export function createAccountingTable<Row>(
  fields: AccountingFields<Row>,
  requested: readonly string[],
  options: Options,
): (rows: readonly Row[]) => string[] {
  const names = Object.keys(fields);
  const columns = requested.map((word) => {
    const [, key = word, width] = /^(.+)%(-?\d{1,4})$/.exec(word) ?? [];
    const matches = names.filter((name) => name.toLowerCase().startsWith(key.toLowerCase()));
    const name =
      matches.find(({ length }) => length === key.length) ??
      matches[0] ??
      failUsage(`Invalid field requested: "${key}"; supported: ${names.join()}`);
    const [defaultWidth, value] = fields[name]!;
    const signed = Number(width) || defaultWidth;
    return { name, value, width: Math.abs(signed), alignsRight: signed > 0 };
  });
  const delimiter = keepControls(options.get('delimiter') ?? '|');
  const parsable = options.last('parsable', 'parsable2')?.name;
  const line = (getCell: (column: (typeof columns)[number]) => string) =>
    parsable === undefined
      ? columns
          .map((column) => `${fitCell(getCell(column), column.width, column.alignsRight, '+')} `)
          .join('')
      : columns.map(getCell).join(delimiter) + (parsable === 'parsable' ? delimiter : '');
  const head = parsable
    ? [line(({ name }) => name)]
    : [line(({ name, width }) => name.slice(0, width)), line(({ width }) => '-'.repeat(width))];
  return (rows) => [
    ...(options.has('noheader') ? [] : head.splice(0)),
    ...rows.map((row) => line(({ value }) => sanitize(String(value(row) ?? '')))),
  ];
}

/** Pads or truncates to the width. Truncated text ends with `marker`. */
function fitCell(text: string, width: number, alignsRight: boolean, marker = ''): string {
  if (text.length > width) return text.slice(0, width - marker.length) + marker;
  return alignsRight ? text.padStart(width) : text.padEnd(width);
}

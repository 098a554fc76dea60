/** Prints benchmark results as a table or as JSON. */
import { cpus } from 'node:os';
import { median } from './load/histogram.ts';

export interface Figure {
  readonly what: string;
  /** One value per round. Infinity: over `limit`. NaN: not measured. */
  readonly values: readonly number[];
  readonly unit: string;
  /** The value at which the measurement is given up. */
  readonly limit?: number;
  /** The target: a minimum for rates, a maximum for times. */
  readonly goal?: { readonly atLeast: number } | { readonly atMost: number };
  /** The values of the systems compared against, keyed by name. */
  readonly peers?: Readonly<Record<string, readonly number[]>>;
}

/** Runs `measure` once per round, and joins the values of the figures that it returns. */
export async function measureRounds(
  rounds: number,
  measure: () => Promise<readonly Figure[]>,
): Promise<Figure[]> {
  const joined = new Map<string, Figure>();
  for (let round = 0; round < rounds; round++)
    for (const figure of await measure()) {
      const earlier = joined.get(figure.what)?.values ?? [];
      joined.set(figure.what, { ...figure, values: [...earlier, ...figure.values] });
    }
  return [...joined.values()];
}

export function printFigures(figures: readonly Figure[], json: boolean): void {
  if (json) {
    console.log(
      JSON.stringify(figures.map((figure) => ({ ...figure, median: median(figure.values) }))),
    );
    return;
  }
  console.log(
    `\n${cpus().length} cores (${cpus()[0]?.model.trim()}), Node ${process.version}; medians of the rounds\n`,
  );
  const rows = figures.map((figure) => [
    figure.what,
    formatMissing(figure, figure.values) ?? `${formatNumber(median(figure.values))} ${figure.unit}`,
    formatMissing(figure, figure.values) ? '' : formatRange(figure.values),
    formatGoal(figure),
    formatPeers(figure),
  ]);
  const header = ['what', 'median', 'range', 'goal'];
  if (figures.some(({ peers }) => peers !== undefined))
    header.push('others: median (range; ours ÷ theirs)');
  printTable([header, ...rows]);
}

/** The first row is the header. */
export function printTable([header = [], ...rows]: readonly (readonly string[])[]): void {
  const widths = header.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => row[column]?.length ?? 0)),
  );
  for (const row of [header, widths.map((width) => '─'.repeat(width)), ...rows])
    console.log(
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join('  ')
        .trimEnd(),
    );
}

function formatPeers(figure: Figure): string {
  const { peers = {}, values } = figure;
  const format = (theirs: readonly number[]) =>
    formatMissing(figure, theirs) ??
    `${formatNumber(median(theirs))} (${formatRange(theirs)}; ${formatNumber(median(values) / median(theirs))}×)`;
  return Object.entries(peers)
    .map(([name, theirs]) => `${name} ${format(theirs)}`)
    .join(', ');
}

/** Returns undefined if every round has a value. */
function formatMissing({ limit, unit }: Figure, values: readonly number[]): string | undefined {
  if (limit !== undefined && values.includes(Number.POSITIVE_INFINITY))
    return `over ${limit} ${unit}`;
  return values.some(Number.isNaN) ? 'not measured' : undefined;
}

function formatGoal({ goal, values }: Figure): string {
  if (goal === undefined) return '';
  const reached =
    'atLeast' in goal ? median(values) >= goal.atLeast : median(values) <= goal.atMost;
  const target =
    'atLeast' in goal
      ? `at least ${formatNumber(goal.atLeast)}`
      : `at most ${formatNumber(goal.atMost)}`;
  return `${target}: ${reached ? 'reached' : 'MISSED'}`;
}

/** Formats the values of all rounds as `median unit (min – max)`. */
export function formatMedianAndRange(values: readonly number[], unit: string): string {
  return `${formatNumber(median(values))} ${unit} (${formatRange(values)})`;
}

function formatRange(values: readonly number[]): string {
  return `${formatNumber(Math.min(...values))} – ${formatNumber(Math.max(...values))}`;
}

function formatNumber(value: number): string {
  if (value >= 100) return Math.round(value).toLocaleString('en-US');
  return value.toFixed(value >= 10 ? 1 : 2);
}

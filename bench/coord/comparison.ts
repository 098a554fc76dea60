/** Figures of two ensembles side by side. */
import { cpus } from 'node:os';
import { median } from '../load/histogram.ts';
import { printTable } from '../report.ts';
import { ZOOKEEPER } from './rivals/rival.ts';

export type Goal =
  /** Of ours to ZooKeeper's. */
  | { readonly ratioAtLeast: number }
  | { readonly ratioAtMost: number }
  /** Of ours alone, in the unit of the figure. */
  | { readonly atMost: number };

export interface Comparison {
  readonly what: string;
  readonly unit: string;
  readonly goal?: Goal;
  /** By the name of the ensemble: a value for each round. */
  readonly values: ReadonlyMap<string, readonly number[]>;
}

/** Collects the rounds' values by what they say. */
export class Comparisons {
  private readonly rows = new Map<string, Comparison & { values: Map<string, number[]> }>();

  add(rival: string, figure: Omit<Comparison, 'values'>, value: number): void {
    const row = this.rows.get(figure.what) ?? { ...figure, values: new Map() };
    this.rows.set(figure.what, row);
    row.values.set(rival, [...(row.values.get(rival) ?? []), value]);
  }

  get all(): readonly Comparison[] {
    return [...this.rows.values()];
  }
}

/** The names of the ensembles; there is no other in a run of one alone. */
interface Sides {
  readonly ours: string;
  readonly other: string | undefined;
}

/** Median of ours by that of the other; undefined when one of them has no figure. */
function ratio({ values }: Comparison, { ours, other }: Sides): number | undefined {
  if (other === undefined) return undefined;
  const [of, to] = [values.get(ours), values.get(other)];
  if (of === undefined || to === undefined || median(to) === 0) return undefined;
  return median(of) / median(to);
}

/** Empty without a goal or without what it takes to judge it. */
function verdict(comparison: Comparison, sides: Sides): string {
  const { goal, values } = comparison;
  const mine = values.get(sides.ours);
  if (goal === undefined || mine === undefined) return '';
  if ('atMost' in goal)
    return `at most ${goal.atMost} ${comparison.unit}: ${median(mine) <= goal.atMost ? 'reached' : 'MISSED'}`;
  const times = ratio(comparison, sides);
  if (times === undefined || sides.other !== ZOOKEEPER) return '';
  return 'ratioAtLeast' in goal
    ? `at least ${goal.ratioAtLeast}×: ${times >= goal.ratioAtLeast ? 'reached' : 'MISSED'}`
    : `at most ${goal.ratioAtMost}×: ${times <= goal.ratioAtMost ? 'reached' : 'MISSED'}`;
}

/** The header, then a row of cells for each comparison. */
export function tableOf(all: readonly Comparison[], ours: string): string[][] {
  const other = all.flatMap(({ values }) => [...values.keys()]).find((name) => name !== ours);
  const sides = { ours, other };
  const names = other === undefined ? [ours] : [other, ours];
  const rows = all.map((comparison) => {
    const times = ratio(comparison, sides);
    return [
      comparison.what,
      ...names.map((name) => cell(comparison.values.get(name), comparison.unit)),
      times === undefined ? '' : `${times.toFixed(2)}×`,
      verdict(comparison, sides),
    ];
  });
  return [['what', ...names, 'ratio', 'goal'], ...rows];
}

export function printComparisons(all: readonly Comparison[], ours: string): void {
  console.log(
    `\n${cpus().length} cores (${cpus()[0]?.model.trim()}); median (range) of all rounds\n`,
  );
  printTable(tableOf(all, ours));
}

function cell(values: readonly number[] | undefined, unit: string): string {
  if (values === undefined) return '';
  const range = `${formatNumber(Math.min(...values))} to ${formatNumber(Math.max(...values))}`;
  return `${`${formatNumber(median(values))} ${unit}`.trimEnd()}${values.length > 1 ? ` (${range})` : ''}`;
}

function formatNumber(value: number): string {
  const digits = value >= 100 || Number.isInteger(value) ? 0 : value >= 10 ? 1 : 2;
  return value.toLocaleString('en-US', { maximumFractionDigits: digits });
}

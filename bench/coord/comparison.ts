/** Compares the results of ensembles. */
import { cpus } from 'node:os';
import { median } from '../load/histogram.ts';
import { printTable } from '../report.ts';
import { ZOOKEEPER } from './contenders/contender.ts';

export type Goal =
  /** Ratio of our result to ZooKeeper's. */
  | { readonly ratioAtLeast: number }
  | { readonly ratioAtMost: number }
  /** Absolute limit for our result, in the figure's unit. */
  | { readonly atMost: number };

export interface Comparison {
  readonly what: string;
  readonly unit: string;
  readonly goal?: Goal;
  /** One value per round, keyed by ensemble name. */
  readonly values: ReadonlyMap<string, readonly number[]>;
}

/** Collects the values of all rounds, grouped by figure title. */
export class Comparisons {
  private readonly rows = new Map<string, Comparison & { values: Map<string, number[]> }>();

  add(contender: string, figure: Omit<Comparison, 'values'>, value: number): void {
    const row = this.rows.get(figure.what) ?? { ...figure, values: new Map() };
    this.rows.set(figure.what, row);
    row.values.set(contender, [...(row.values.get(contender) ?? []), value]);
  }

  get all(): readonly Comparison[] {
    return [...this.rows.values()];
  }
}

/** The ensembles' names. */
interface Sides {
  readonly ours: string;
  readonly other: string;
}

/** Returns the median of the rounds' ratios, because the host's speed drifts between rounds. */
function ratio({ values }: Comparison, { ours, other }: Sides): number | undefined {
  const [of, to] = [values.get(ours), values.get(other)];
  if (of === undefined || to === undefined || to.includes(0)) return undefined;
  return median(of.map((value, round) => value / to[round]!));
}

/** Returns an empty string if there is no goal or it cannot be evaluated. */
function verdict(comparison: Comparison, ours: string): string {
  const { goal, values } = comparison;
  const mine = values.get(ours);
  if (goal === undefined || mine === undefined) return '';
  if ('atMost' in goal)
    return `at most ${goal.atMost} ${comparison.unit}: ${median(mine) <= goal.atMost ? 'reached' : 'MISSED'}`;
  const times = ratio(comparison, { ours, other: ZOOKEEPER });
  if (times === undefined) return '';
  return 'ratioAtLeast' in goal
    ? `at least ${goal.ratioAtLeast}×: ${times >= goal.ratioAtLeast ? 'reached' : 'MISSED'}`
    : `at most ${goal.ratioAtMost}×: ${times <= goal.ratioAtMost ? 'reached' : 'MISSED'}`;
}

/** Returns the header row, then one row per comparison. */
export function tableOf(all: readonly Comparison[], ours: string): string[][] {
  const measured = new Set(all.flatMap(({ values }) => [...values.keys()]));
  const others = [...measured].filter((name) => name !== ours);
  const names = [...others, ours];
  const rows = all.map((comparison) => [
    comparison.what,
    ...names.map((name) => cell(comparison.values.get(name), comparison.unit)),
    ...others.map((other) => ratio(comparison, { ours, other })?.toFixed(2).concat('×') ?? ''),
    verdict(comparison, ours),
  ]);
  return [['what', ...names, ...others.map((other) => `÷ ${other}`), 'goal'], ...rows];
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

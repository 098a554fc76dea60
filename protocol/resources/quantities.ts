/**
 * Scalar resource quantities for fit and share calculations, like Mesos' ResourceQuantities. Values
 * are integer thousandths, so sums never drift. Ports are only counted. A missing name means zero,
 * or "unlimited" in a limit.
 */
import {
  countPorts,
  getAmount,
  listCustomNames,
  type ResourceRequest,
  type Resources,
  type ScalarName,
} from './resources.ts';

export type Quantities = Readonly<Record<string, number>>;
/** A mutable sum of quantities. */
export type Tally = Record<string, number>;
/** Has all five standard names. */
export type FullTally = Tally & Record<ScalarName | 'ports', number>;
export type FullQuantities = Readonly<FullTally>;

const UNIT = 1000;

export function toQuantities(resources: Resources | ResourceRequest): FullQuantities {
  const { ports } = resources;
  const quantities: FullTally = {
    cpus: Math.round(resources.cpus * UNIT),
    mem: Math.round(resources.mem * UNIT),
    disk: Math.round(resources.disk * UNIT),
    gpus: Math.round(resources.gpus * UNIT),
    ports: (typeof ports === 'number' ? ports : countPorts(ports)) * UNIT,
  };
  for (const name of listCustomNames(resources))
    quantities[name] = Math.round(getAmount(resources, name) * UNIT);
  return quantities;
}

/** Converts to resource units and omits zeros. */
export function toAmounts(quantities: Quantities): Record<string, number> {
  const amounts: Record<string, number> = {};
  for (const name in quantities)
    if (quantities[name] !== 0) amounts[name] = inUnits(quantities[name]!);
  return amounts;
}

/** Converts one quantity to the unit of its resource. */
export function inUnits(quantity: number): number {
  return quantity / UNIT;
}

export function fromAmounts(amounts: Readonly<Record<string, number>>): Quantities {
  const quantities: Tally = {};
  for (const name in amounts) quantities[name] = Math.round(amounts[name]! * UNIT);
  return quantities;
}

export function tally(): FullTally {
  return { cpus: 0, mem: 0, disk: 0, gpus: 0, ports: 0 };
}

export function add(sum: Tally, more: Quantities): void {
  for (const name in more) sum[name] = (sum[name] ?? 0) + more[name]!;
}

export function subtract(sum: Tally, less: Quantities): void {
  for (const name in less) sum[name] = (sum[name] ?? 0) - less[name]!;
}

/**
 * A faster `add` or `subtract` for the allocator's hot path: it accesses the standard names
 * directly.
 */
export function change(sum: FullTally, by: FullQuantities, sign: 1 | -1): void {
  sum.cpus += sign * by.cpus;
  sum.mem += sign * by.mem;
  sum.disk += sign * by.disk;
  sum.gpus += sign * by.gpus;
  sum.ports += sign * by.ports;
  for (const name of listCustomNames(by)) sum[name] = (sum[name] ?? 0) + sign * by[name]!;
}

export function times<Some extends Quantities>(quantities: Some, count: number): Some {
  if (count === 1) return quantities;
  const all: Tally = {};
  for (const name in quantities) all[name] = quantities[name]! * count;
  return all as Some;
}

/** Returns how many copies of `one` fit into `available`. */
export function countFitting(available: Quantities, one: Quantities): number {
  let count = Number.POSITIVE_INFINITY;
  for (const name in one)
    if (one[name]! > 0) count = Math.min(count, Math.floor((available[name] ?? 0) / one[name]!));
  return count;
}

export function isNothing(quantities: Quantities): boolean {
  for (const name in quantities) if (quantities[name] !== 0) return false;
  return true;
}

/** Returns the first resource for which `held` plus `more` exceeds the limit. */
export function findExceeded(
  held: Quantities,
  more: Quantities,
  limit: Quantities,
): string | undefined {
  for (const name in limit)
    if ((more[name] ?? 0) > 0 && (held[name] ?? 0) + more[name]! > limit[name]!) return name;
  return undefined;
}

/**
 * Returns the dominant share as in DRF: the largest fraction of cpus, mem, disk or gpus. Resources
 * with a zero total are ignored.
 */
export function dominantShare(held: Quantities, total: Quantities): number {
  return maxRatio(held, total, divide);
}

/** Returns the maximum of `ratio` over cpus, mem, disk and gpus; at least 0. */
export function maxRatio(
  held: Quantities,
  total: Quantities,
  ratio: (held: number, total: number) => number,
): number {
  return Math.max(
    0,
    ratio(held.cpus ?? 0, total.cpus ?? 0),
    ratio(held.mem ?? 0, total.mem ?? 0),
    ratio(held.disk ?? 0, total.disk ?? 0),
    ratio(held.gpus ?? 0, total.gpus ?? 0),
  );
}

function divide(held: number, total: number): number {
  return total > 0 ? held / total : 0;
}

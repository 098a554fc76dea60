/**
 * How much there is of each name, for fit and shares: whole thousandths, so that sums of fractions never drift. Of ports
 * only the number counts. A name that is missing is nothing of it; as a bound, no bound.
 */
import {
  amountOf,
  countPorts,
  ownNames,
  type ResourceRequest,
  type Resources,
  type ScalarName,
} from './resources.ts';

export type Quantities = Readonly<Record<string, number>>;
/** A sum that its owner keeps up. */
export type Tally = Record<string, number>;
/** With all five standard names, as `quantitiesOf` and `tally` make them. */
export type FullTally = Tally & Record<ScalarName | 'ports', number>;
export type FullQuantities = Readonly<FullTally>;

const UNIT = 1000;

export function quantitiesOf(resources: Resources | ResourceRequest): FullQuantities {
  const { ports } = resources;
  const quantities: FullTally = {
    cpus: Math.round(resources.cpus * UNIT),
    mem: Math.round(resources.mem * UNIT),
    disk: Math.round(resources.disk * UNIT),
    gpus: Math.round(resources.gpus * UNIT),
    ports: (typeof ports === 'number' ? ports : countPorts(ports)) * UNIT,
  };
  for (const name of ownNames(resources))
    quantities[name] = Math.round(amountOf(resources, name) * UNIT);
  return quantities;
}

/** In the units of resources, without what is 0. */
export function amountsOf(quantities: Quantities): Record<string, number> {
  const amounts: Record<string, number> = {};
  for (const name in quantities)
    if (quantities[name] !== 0) amounts[name] = inUnits(quantities[name]!);
  return amounts;
}

/** One quantity in the unit of its resource. */
export function inUnits(quantity: number): number {
  return quantity / UNIT;
}

export function ofAmounts(amounts: Readonly<Record<string, number>>): Quantities {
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

/** `add` or `subtract` for what each placement changes: those look each name up, which is slower. */
export function change(sum: FullTally, by: FullQuantities, sign: 1 | -1): void {
  sum.cpus += sign * by.cpus;
  sum.mem += sign * by.mem;
  sum.disk += sign * by.disk;
  sum.gpus += sign * by.gpus;
  sum.ports += sign * by.ports;
  for (const name of ownNames(by)) sum[name] = (sum[name] ?? 0) + sign * by[name]!;
}

export function times<Some extends Quantities>(quantities: Some, count: number): Some {
  if (count === 1) return quantities;
  const all: Tally = {};
  for (const name in quantities) all[name] = quantities[name]! * count;
  return all as Some;
}

/** How many of `one` there is room for. */
export function countIn(room: Quantities, one: Quantities): number {
  let count = Number.POSITIVE_INFINITY;
  for (const name in one)
    if (one[name]! > 0) count = Math.min(count, Math.floor((room[name] ?? 0) / one[name]!));
  return count;
}

export function isNothing(quantities: Quantities): boolean {
  for (const name in quantities) if (quantities[name] !== 0) return false;
  return true;
}

/** The first name of which `held` and `more` together pass the bound. */
export function passes(held: Quantities, more: Quantities, bound: Quantities): string | undefined {
  for (const name in bound)
    if ((more[name] ?? 0) > 0 && (held[name] ?? 0) + more[name]! > bound[name]!) return name;
  return undefined;
}

/** Of those names that shares are made of, the greatest part of `whole` that is held; 0 where there is none of it. */
export function dominantShare(held: Quantities, whole: Quantities): number {
  return greatestPart(held, whole, shareOf);
}

/** Of those names that shares are made of, the greatest that `part` gives; at least 0. */
export function greatestPart(
  held: Quantities,
  whole: Quantities,
  part: (held: number, whole: number) => number,
): number {
  return Math.max(
    0,
    part(held.cpus ?? 0, whole.cpus ?? 0),
    part(held.mem ?? 0, whole.mem ?? 0),
    part(held.disk ?? 0, whole.disk ?? 0),
    part(held.gpus ?? 0, whole.gpus ?? 0),
  );
}

function shareOf(held: number, whole: number): number {
  return whole > 0 ? held / whole : 0;
}

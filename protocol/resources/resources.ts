/**
 * Resource arithmetic: cpus (fractional), mem and disk in MiB, gpus (integer), ports (ranges), and
 * custom scalars such as `licence`.
 */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import {
  explainInvalidName,
  findIntendedName,
  isCustomName,
  type ScalarName,
  scalarNames,
  standardNames,
  validateResourceName,
} from './names.ts';

export { isCustomName, type ScalarName, scalarNames, validateResourceName };

/** Inclusive, as Mesos writes them: [31000, 32000]. */
export type PortRange = readonly [first: number, last: number];

export interface StandardResources {
  readonly cpus: number;
  readonly mem: number;
  readonly disk: number;
  readonly gpus: number;
  /** Sorted, not overlapping, not adjacent. */
  readonly ports: readonly PortRange[];
}
/** A custom resource is present only if its amount is not zero. */
export type Resources = StandardResources & {
  readonly [custom: string]: number | readonly PortRange[];
};

/** Scalars have three decimals. A smaller amount must not become 0, which always fits. */
export function roundUpTinyAmount(amount: number): number {
  return amount > 0 ? Math.max(amount, 0.001) : amount;
}

const requestedAmount = (max: number) => z.number().min(0).max(max).overwrite(roundUpTinyAmount);

/**
 * The resources that a task requests. `ports` is a count; the port numbers are chosen at launch.
 */
export const resourceRequest = z
  .object({
    cpus: requestedAmount(limits.cpusMax).optional(),
    mem: requestedAmount(limits.memMiBMax).optional(),
    disk: requestedAmount(limits.memMiBMax).default(0),
    gpus: z.int().min(0).max(1024).default(0),
    ports: z.int().min(0).max(1000).default(0),
  })
  .catchall(requestedAmount(limits.memMiBMax))
  .superRefine((request, context) => {
    for (const name of listCustomNames({ cpus: 0, mem: 0, ...request }))
      if (!isCustomName(name) || findIntendedName(name))
        context.addIssue({
          code: 'unrecognized_keys',
          keys: [name],
          input: request,
          message: explainInvalidName(name),
        });
  });
/** A request with all amounts filled in; defaults.ts defines the defaults. */
export type ResourceRequest = Record<ScalarName | 'ports', number> & Record<string, number>;

export const NOTHING: Resources = { cpus: 0, mem: 0, disk: 0, gpus: 0, ports: [] };
const NO_NAMES: readonly string[] = [];

/** Returns the names of the custom resources. */
export function listCustomNames(resources: Resources | ResourceRequest): readonly string[] {
  // Called on every ledger change, and nearly always finds none, so count first to avoid allocating
  // an array.
  let count = 0;
  for (const _ in resources) count += 1;
  if (count <= standardNames.size) return NO_NAMES;
  return Object.keys(resources).filter((name) => !standardNames.has(name));
}

/** Returns the amount of a scalar resource, or 0 if it is absent. */
export function getAmount(resources: Resources | ResourceRequest, name: string): number {
  const amount = Object.hasOwn(resources, name) ? resources[name] : 0;
  return typeof amount === 'number' ? amount : 0;
}

/** Scalars have three decimals, as in Mesos: sums of fractions stay exact. */
export function roundScalar(value: number): number {
  return Math.round(value * 1000) / 1000;
}

/** Rounds `b` first, as `subtractResources` does, so that each exactly undoes the other. */
export function addResources(a: Resources, b: Resources): Resources {
  const standard = {
    cpus: roundScalar(a.cpus + roundScalar(b.cpus)),
    mem: roundScalar(a.mem + roundScalar(b.mem)),
    disk: roundScalar(a.disk + roundScalar(b.disk)),
    gpus: roundScalar(a.gpus + roundScalar(b.gpus)),
    ports: mergePorts(a.ports, b.ports),
  };
  return withCustomSums(standard, a, b, 1);
}

/**
 * `a` must contain `b`. A violation is a bug, and shows up as a negative scalar (see `isNegative`).
 */
export function subtractResources(a: Resources, b: Resources): Resources {
  const standard = {
    cpus: roundScalar(a.cpus - roundScalar(b.cpus)),
    mem: roundScalar(a.mem - roundScalar(b.mem)),
    disk: roundScalar(a.disk - roundScalar(b.disk)),
    gpus: roundScalar(a.gpus - roundScalar(b.gpus)),
    ports: subtractPorts(a.ports, b.ports),
  };
  return withCustomSums(standard, a, b, -1);
}

/** Returns the intersection. */
export function intersectResources(a: Resources, b: Resources): Resources {
  const min = (name: string) => Math.min(getAmount(a, name), getAmount(b, name));
  const ports = subtractPorts(a.ports, subtractPorts(a.ports, b.ports));
  const standard = {
    cpus: min('cpus'),
    mem: min('mem'),
    disk: min('disk'),
    gpus: min('gpus'),
    ports,
  };
  return withCustom(standard, listCustomNames(a), min);
}

export function contains(a: Resources, b: Resources): boolean {
  return (
    a.cpus >= b.cpus &&
    a.mem >= b.mem &&
    a.disk >= b.disk &&
    a.gpus >= b.gpus &&
    containsCustom(a, b) &&
    subtractPorts(b.ports, a.ports).length === 0
  );
}

export function isNegative(a: Resources): boolean {
  return (
    Math.min(a.cpus, a.mem, a.disk, a.gpus) < 0 ||
    listCustomNames(a).some((name) => getAmount(a, name) < 0)
  );
}

export function isNothing(a: Resources): boolean {
  return contains(NOTHING, a);
}

export function listPorts(ports: readonly PortRange[]): number[] {
  return ports.flatMap(([first, last]) =>
    Array.from({ length: last - first + 1 }, (_, at) => first + at),
  );
}

export function countPorts(ports: readonly PortRange[]): number {
  let count = 0;
  for (const [first, last] of ports) count += last - first + 1;
  return count;
}

export function fits(available: Resources, request: ResourceRequest): boolean {
  return (
    available.cpus >= request.cpus &&
    available.mem >= request.mem &&
    available.disk >= request.disk &&
    available.gpus >= request.gpus &&
    (request.ports === 0 || countPorts(available.ports) >= request.ports) &&
    containsCustom(available, request)
  );
}

function containsCustom(available: Resources, required: Resources | ResourceRequest): boolean {
  for (const name of listCustomNames(required))
    if (getAmount(available, name) < getAmount(required, name)) return false;
  return true;
}

/**
 * Picks the requested resources from `available`, lowest ports first. Returns undefined if the
 * request does not fit.
 */
export function takeRequested(
  available: Resources,
  request: ResourceRequest,
): Resources | undefined {
  if (!fits(available, request)) return undefined;
  const ports: PortRange[] = [];
  let missing = request.ports;
  for (const [first, last] of available.ports) {
    if (missing === 0) break;
    const taken = Math.min(missing, last - first + 1);
    ports.push([first, first + taken - 1]);
    missing -= taken;
  }
  return withCustom(
    {
      cpus: roundScalar(request.cpus),
      mem: roundScalar(request.mem),
      disk: roundScalar(request.disk),
      gpus: request.gpus,
      ports,
    },
    listCustomNames(request),
    (name) => getAmount(request, name),
  );
}

/** Adds the sums of the custom resources, which most agents do not have. */
function withCustomSums(standard: StandardResources, a: Resources, b: Resources, sign: 1 | -1) {
  const ofA = listCustomNames(a);
  const ofB = listCustomNames(b);
  if (ofA.length === 0 && ofB.length === 0) return standard as Resources;
  const sum = (name: string) => getAmount(a, name) + sign * roundScalar(getAmount(b, name));
  return withCustom(standard, new Set([...ofA, ...ofB]), sum);
}

function withCustom(
  standard: StandardResources,
  names: Iterable<string>,
  amount: (name: string) => number,
): Resources {
  const all: Record<string, number | readonly PortRange[]> & StandardResources = { ...standard };
  for (const name of names) {
    const custom = roundScalar(amount(name));
    if (custom !== 0) all[name] = custom;
  }
  return all;
}

function mergePorts(one: readonly PortRange[], other: readonly PortRange[]): readonly PortRange[] {
  if (one.length === 0) return other;
  return other.length === 0 ? one : orderedPorts([...one, ...other]);
}

/** Sorts and merges arbitrary ranges into the form that `Resources` requires. */
export function orderedPorts(ranges: readonly PortRange[]): readonly PortRange[] {
  if (ranges.length < 2) return ranges;
  const merged: [number, number][] = [];
  for (const [first, last] of ranges.toSorted((x, y) => x[0] - y[0])) {
    const previous = merged.at(-1);
    if (previous !== undefined && first <= previous[1] + 1)
      previous[1] = Math.max(previous[1], last);
    else merged.push([first, last]);
  }
  return merged;
}

/**
 * Uses a single pass, because tasks and reservations can split an agent's ports into thousands of
 * ranges.
 */
function subtractPorts(
  from: readonly PortRange[],
  taken: readonly PortRange[],
): readonly PortRange[] {
  if (from.length === 0 || taken.length === 0) return from;
  const left: PortRange[] = [];
  let next = 0;
  for (let [low, high] of from) {
    for (; next < taken.length; next++) {
      const [first, last] = taken[next]!;
      if (high < first) break;
      if (low < first) left.push([low, first - 1]);
      low = Math.max(low, last + 1);
      // The removed range may extend into the next range.
      if (high < low) break;
    }
    if (low <= high) left.push([low, high]);
  }
  return left;
}

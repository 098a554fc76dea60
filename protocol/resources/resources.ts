/**
 * What an agent has and a task holds: cpus (fractions), mem and disk in MiB, gpus (whole), ports (ranges), and scalars
 * under names of one's own, such as `licence`.
 */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import {
  isOwnName,
  problemOfName,
  resourceNameProblem,
  type ScalarName,
  scalarNames,
  standardNames,
} from './names.ts';

export { isOwnName, resourceNameProblem, type ScalarName, scalarNames };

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
/** Other names are there only with more than nothing. */
export type Resources = StandardResources & {
  readonly [own: string]: number | readonly PortRange[];
};

/** What a task asks for: `ports` is how many; which ones is decided at the launch. */
export const resourceRequest = z
  .object({
    cpus: z.number().min(0).max(limits.cpusMax).optional(),
    mem: z.number().min(0).max(limits.memMiBMax).optional(),
    disk: z.number().min(0).max(limits.memMiBMax).default(0),
    gpus: z.int().min(0).max(1024).default(0),
    ports: z.int().min(0).max(1000).default(0),
  })
  .catchall(z.number().min(0).max(limits.memMiBMax))
  .superRefine((request, context) => {
    for (const name of ownNames({ cpus: 0, mem: 0, ...request }))
      if (!isOwnName(name))
        context.addIssue({
          code: 'unrecognized_keys',
          keys: [name],
          input: request,
          message: problemOfName(name),
        });
  });
/** The same with all amounts: unnamed.ts says what those are that were left out. */
export type ResourceRequest = Record<ScalarName | 'ports', number> & Record<string, number>;

export const NOTHING: Resources = { cpus: 0, mem: 0, disk: 0, gpus: 0, ports: [] };
const NO_NAMES: readonly string[] = [];

/** Names beside the standard ones, which are always there. */
export function ownNames(resources: Resources | ResourceRequest): readonly string[] {
  // Asked at each change of the ledger, and nearly always without any: a list of the names would be made for nothing.
  let count = 0;
  for (const _ in resources) count += 1;
  if (count <= standardNames.size) return NO_NAMES;
  return Object.keys(resources).filter((name) => !standardNames.has(name));
}

/** Of any scalar name; 0 where there is none of it. */
export function amountOf(resources: Resources | ResourceRequest, name: string): number {
  const amount = Object.hasOwn(resources, name) ? resources[name] : 0;
  return typeof amount === 'number' ? amount : 0;
}

/** Scalars have three decimals, as in Mesos: sums of fractions stay exact. */
function roundScalar(value: number): number {
  return Math.round(value * 1000) / 1000;
}

export function addResources(a: Resources, b: Resources): Resources {
  const standard = {
    cpus: roundScalar(a.cpus + b.cpus),
    mem: roundScalar(a.mem + b.mem),
    disk: roundScalar(a.disk + b.disk),
    gpus: roundScalar(a.gpus + b.gpus),
    ports: mergePorts(a.ports, b.ports),
  };
  return withSums(standard, a, b, 1);
}

/** `a` must contain `b`: otherwise a bug of ours, which shows as a negative scalar (see `isNegative`). */
export function subtractResources(a: Resources, b: Resources): Resources {
  const standard = {
    cpus: roundScalar(a.cpus - b.cpus),
    mem: roundScalar(a.mem - b.mem),
    disk: roundScalar(a.disk - b.disk),
    gpus: roundScalar(a.gpus - b.gpus),
    ports: subtractPorts(a.ports, b.ports),
  };
  return withSums(standard, a, b, -1);
}

/** What both have. */
export function commonPart(a: Resources, b: Resources): Resources {
  const least = (name: string) => Math.min(amountOf(a, name), amountOf(b, name));
  const ports = subtractPorts(a.ports, subtractPorts(a.ports, b.ports));
  const standard = {
    cpus: least('cpus'),
    mem: least('mem'),
    disk: least('disk'),
    gpus: least('gpus'),
    ports,
  };
  return withOwn(standard, ownNames(a), least);
}

export function contains(a: Resources, b: Resources): boolean {
  return (
    a.cpus >= b.cpus &&
    a.mem >= b.mem &&
    a.disk >= b.disk &&
    a.gpus >= b.gpus &&
    hasOwnNamesOf(a, b) &&
    subtractPorts(b.ports, a.ports).length === 0
  );
}

export function isNegative(a: Resources): boolean {
  return (
    Math.min(a.cpus, a.mem, a.disk, a.gpus) < 0 || ownNames(a).some((name) => amountOf(a, name) < 0)
  );
}

export function isNothing(a: Resources): boolean {
  return contains(NOTHING, a);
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
    hasOwnNamesOf(available, request)
  );
}

function hasOwnNamesOf(available: Resources, wanted: Resources | ResourceRequest): boolean {
  for (const name of ownNames(wanted))
    if (amountOf(available, name) < amountOf(wanted, name)) return false;
  return true;
}

/** The first resources that the request names, taken from `available`; undefined where it does not fit. */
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
  return withOwn(
    {
      cpus: roundScalar(request.cpus),
      mem: roundScalar(request.mem),
      disk: roundScalar(request.disk),
      gpus: request.gpus,
      ports,
    },
    ownNames(request),
    (name) => amountOf(request, name),
  );
}

/** Of names of one's own, which most agents have none of. */
function withSums(standard: StandardResources, a: Resources, b: Resources, sign: 1 | -1) {
  const ofA = ownNames(a);
  const ofB = ownNames(b);
  if (ofA.length === 0 && ofB.length === 0) return standard as Resources;
  const sum = (name: string) => amountOf(a, name) + sign * amountOf(b, name);
  return withOwn(standard, new Set([...ofA, ...ofB]), sum);
}

function withOwn(
  standard: StandardResources,
  names: Iterable<string>,
  amount: (name: string) => number,
): Resources {
  const all: Record<string, number | readonly PortRange[]> & StandardResources = { ...standard };
  for (const name of names) {
    const own = roundScalar(amount(name));
    if (own !== 0) all[name] = own;
  }
  return all;
}

function mergePorts(one: readonly PortRange[], other: readonly PortRange[]): readonly PortRange[] {
  if (one.length === 0) return other;
  return other.length === 0 ? one : orderedPorts([...one, ...other]);
}

/** Ranges in any order, which may overlap, as `Resources` must have them. */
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

/** In one pass over both: tasks and reservations can cut an agent's ports into thousands of ranges. */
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
      // It may reach into the next range too.
      if (high < low) break;
    }
    if (low <= high) left.push([low, high]);
  }
  return left;
}

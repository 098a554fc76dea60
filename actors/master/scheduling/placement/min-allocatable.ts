/**
 * The minimum that an agent must have free to be offered to offer-based frameworks: Mesos'
 * `--min_allocatable_resources`.
 */
import { getAmount, type Resources } from '#protocol/resources/resources.ts';

/** Alternatives: resources are allocatable if they contain all amounts of one entry. */
export type MinAllocatable = readonly Readonly<Record<string, number>>[];
export type IsAllocatable = (resources: Resources) => boolean;

/** Mesos' default. */
export const defaultMinAllocatable: MinAllocatable = [{ cpus: 0.01 }, { mem: 32 }];

/** Compiles the setting into a predicate, because it is evaluated for every agent and framework. */
export function compileMinAllocatable(minimum: MinAllocatable): IsAllocatable {
  const tests = minimum.map(hasAll);
  return (resources) => {
    for (const test of tests) if (test(resources)) return true;
    return false;
  };
}

function hasAll(amounts: MinAllocatable[number]): IsAllocatable {
  const { cpus = 0, mem = 0, disk = 0, gpus = 0, ...own } = amounts;
  const names = Object.keys(own);
  return (resources) =>
    resources.cpus >= cpus &&
    resources.mem >= mem &&
    resources.disk >= disk &&
    resources.gpus >= gpus &&
    (names.length === 0 || names.every((name) => getAmount(resources, name) >= own[name]!));
}

/** What an agent must have free to be offered to frameworks that take anything: Mesos' --min_allocatable_resources. */
import { amountOf, type Resources } from '../../../../protocol/resources/resources.ts';

/** All amounts of one of these. */
export type LeastOffer = readonly Readonly<Record<string, number>>[];
export type IsWorthOffering = (resources: Resources) => boolean;

/** As in Mesos: less than this is of use to nobody. */
export const defaultLeastOffer: LeastOffer = [{ cpus: 0.01 }, { mem: 32 }];

/** Asked of every agent for every framework: it is read once, and fields are compared by their names. */
export function worthOffering(least: LeastOffer): IsWorthOffering {
  const tests = least.map(hasAll);
  return (resources) => {
    for (const test of tests) if (test(resources)) return true;
    return false;
  };
}

function hasAll(amounts: LeastOffer[number]): IsWorthOffering {
  const { cpus = 0, mem = 0, disk = 0, gpus = 0, ...own } = amounts;
  const names = Object.keys(own);
  return (resources) =>
    resources.cpus >= cpus &&
    resources.mem >= mem &&
    resources.disk >= disk &&
    resources.gpus >= gpus &&
    (names.length === 0 || names.every((name) => amountOf(resources, name) >= own[name]!));
}

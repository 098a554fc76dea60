/** Detects an agent's default resources: what the host and its cgroups allow, minus a reserve for the system. */
import { statfsSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { MIB } from '#protocol/core/units.ts';
import type { PortRange, Resources } from '#protocol/resources/resources.ts';
import type { Allowance } from '../cgroups/allowance.ts';

/**
 * As in Mesos, 1 GiB of memory and 5 GiB of disk are reserved, or half of the total if that is
 * less.
 */
const MEM_RESERVED_MIB = 1024;
const DISK_RESERVED_MIB = 5 * 1024;
const PORTS: readonly PortRange[] = [[31_000, 32_000]];

export interface ResourceOverrides {
  readonly cpus?: number;
  readonly mem?: number;
  readonly disk?: number;
  readonly gpus?: number;
  readonly ports?: readonly PortRange[];
  /** Custom resources. */
  readonly resources?: Readonly<Record<string, number>>;
}

/**
 * `directory` holds the sandboxes and must exist. Detected resources are divided among the host's
 * `agents`.
 */
export function detectHostResources(
  directory: string,
  overrides: ResourceOverrides = {},
  agents = 1,
  allowance: Pick<Allowance, 'cpus' | 'memBytes'> = { cpus: Infinity, memBytes: Infinity },
): Resources {
  const memBytes = Math.min(totalmem(), allowance.memBytes);
  return {
    ...overrides.resources,
    cpus: overrides.cpus ?? divideCpus(allowance.cpus, agents),
    mem: overrides.mem ?? divide(memBytes / MIB, MEM_RESERVED_MIB, agents),
    disk: overrides.disk ?? divide(readFreeMib(directory), DISK_RESERVED_MIB, agents),
    gpus: overrides.gpus ?? 0,
    ports: overrides.ports ?? PORTS,
  };
}

/** Returns the slice of the default port range for agent `number` (from 1). */
export function getPortShare(number: number, agents: number): PortRange {
  const [first, last] = PORTS[0] as PortRange;
  const each = Math.floor((last - first + 1) / agents);
  return [first + (number - 1) * each, first + number * each - 1];
}

/** Without a limit, each agent gets whole cpus, and at least one even if there are more agents. */
function divideCpus(allowed: number, agents: number): number {
  const available = availableParallelism();
  if (allowed < available) return Math.max(1, Math.floor(Math.round(allowed * 100) / agents)) / 100;
  return Math.max(1, Math.floor(available / agents));
}

function readFreeMib(directory: string): number {
  const { bavail, bsize } = statfsSync(directory);
  return (bavail * bsize) / MIB;
}

function divide(totalMib: number, reservedMib: number, agents: number): number {
  const offered = totalMib >= 2 * reservedMib ? totalMib - reservedMib : totalMib / 2;
  return Math.floor(offered / agents);
}

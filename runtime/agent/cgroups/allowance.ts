/** Reads what a cgroup and those above it allow, in cgroup v1 and v2. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { read } from './files.ts';

/** A resource without a limit is `Infinity`, or in cgroup v1 far more than the host has. */
export interface Allowance {
  /** By quota or cpuset; may be fractional. */
  readonly cpus: number;
  readonly memBytes: number;
  readonly processes: number;
}

/** Returns a cgroup's directory and those of its visible ancestors. */
export function listAncestry(directory: string): string[] {
  const isCgroup = directory !== '/' && existsSync(join(directory, 'cgroup.procs'));
  return isCgroup ? [directory, ...listAncestry(dirname(directory))] : [];
}

/** Returns the lowest limits of these cgroups. */
export function readAllowance(directories: readonly string[]): Allowance {
  const all = [...new Set(directories)].map(readLimits);
  const findLowest = (name: keyof Allowance) => Math.min(...all.map((limits) => limits[name]));
  return {
    cpus: findLowest('cpus'),
    memBytes: findLowest('memBytes'),
    processes: findLowest('processes'),
  };
}

function readLimits(directory: string): Allowance {
  // Most of these files are missing, and an exception costs far more than this check.
  const readFile = (name: string) =>
    existsSync(`${directory}/${name}`) ? read(`${directory}/${name}`).trim() : '';
  const [quota, period] = (
    readFile('cpu.max') || `${readFile('cpu.cfs_quota_us')} ${readFile('cpu.cfs_period_us')}`
  ).split(' ');
  // In cgroup v1, this line includes the limits of ancestors that a container cannot see.
  const hierarchical = /^hierarchical_memory_limit (\d+)/m.exec(readFile('memory.stat'))?.[1];
  return {
    cpus: Math.min(
      parseLimit(quota) / (Number(period) || 1),
      parseCpuList(readFile('cpuset.cpus.effective')).length || Infinity,
    ),
    memBytes: Math.min(
      ...[readFile('memory.max'), readFile('memory.high'), hierarchical].map(parseLimit),
    ),
    processes: parseLimit(readFile('pids.max')),
  };
}

/** "max", "-1" and a missing file all mean no limit. */
function parseLimit(text = ''): number {
  return /^\d+$/.test(text) ? Number(text) : Infinity;
}

/** Expands a list such as `0-3,8`. */
export function parseCpuList(list: string): number[] {
  return (list.match(/[\d-]+/g) ?? []).flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, offset) => first + offset);
  });
}

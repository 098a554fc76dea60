/** What is written into the files of a cgroup, in both versions (Documentation/admin-guide/cgroup-v1/, cgroup-v2.rst). */
import { statSync } from 'node:fs';
import type { LaunchSpec } from '../../../actors/ports/processes.ts';

export type Version = 1 | 2;
/** In the order in which they are written. The name of a file begins with its controller. */
export type Settings = readonly (readonly [file: string, value: string | number])[];

const MIB = 1024 * 1024;
/** A page on every machine: less would be rounded down to nothing. */
const LEAST_BYTES = 64 * 1024;
const PERIOD_MICROSECONDS = 100_000;
/** Missing where the kernel has no swap, or does not count it. */
export const SWAP_FILES = ['memory.memsw.limit_in_bytes', 'memory.swap.max'];

export function settingsOf(
  version: Version,
  { bounds, devices }: Pick<LaunchSpec, 'bounds' | 'devices'>,
): Settings {
  const { cpus, cpusMax, memMiBMax, processesMax } = bounds ?? {};
  return [
    ...(memMiBMax === undefined
      ? []
      : memory(version, Math.max(LEAST_BYTES, Math.ceil(memMiBMax * MIB)))),
    ...(cpus === undefined ? [] : weight(version, cpus)),
    ...(cpusMax === undefined ? [] : quota(version, Math.round(cpusMax * PERIOD_MICROSECONDS))),
    ...(processesMax === undefined ? [] : [['pids.max', processesMax] as const]),
    ...(devices === undefined || version === 2 ? [] : denials(devices)),
  ];
}

export function controllerOf(file: string): string {
  return file.slice(0, file.indexOf('.'));
}

/** One cpu weighs as much as an ordinary process. */
export function weight(version: Version, cpus: number): Settings {
  return version === 1
    ? [['cpu.shares', cpuSharesOf(cpus)]]
    : [['cpu.weight', within(cpus * 100, 1, 10_000)]];
}

/** The weight of version 1, which Docker's engine takes for both. */
export function cpuSharesOf(cpus: number): number {
  return within(cpus * 1024, 2, 262_144);
}

function within(value: number, least: number, most: number): number {
  return Math.min(most, Math.max(least, Math.round(value)));
}

function memory(version: Version, bytes: number): Settings {
  return Object.entries(
    version === 1
      ? { 'memory.limit_in_bytes': bytes, 'memory.memsw.limit_in_bytes': bytes }
      : { 'memory.max': bytes, 'memory.swap.max': 0 },
  );
}

/** The period is the one that a new group has. */
function quota(version: Version, microseconds: number): Settings {
  return [[version === 1 ? 'cpu.cfs_quota_us' : 'cpu.max', microseconds]];
}

function denials({ closed, given }: NonNullable<LaunchSpec['devices']>): Settings {
  const open = new Set(given.flatMap(deviceAt));
  return closed
    .flatMap(deviceAt)
    .filter((device) => !open.has(device))
    .map((device) => ['devices.deny', `${device} rwm`]);
}

/** `c 195:0`, taken apart as makedev(3) has put it together; nothing where no device is there. */
function deviceAt(path: string): string[] {
  const node = statSync(path, { throwIfNoEntry: false });
  if (!node?.isCharacterDevice() && !node?.isBlockDevice()) return [];
  const major = (node.rdev >>> 8) & 0xfff;
  const minor = (node.rdev & 0xff) | ((node.rdev >>> 12) & 0xfff00);
  return [`${node.isBlockDevice() ? 'b' : 'c'} ${major}:${minor}`];
}

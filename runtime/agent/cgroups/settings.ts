/**
 * Translates limits into cgroup v1 and v2 control files (Linux:
 * Documentation/admin-guide/cgroup-v1/, cgroup-v2.rst).
 */
import { statSync } from 'node:fs';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { MIB } from '#protocol/core/units.ts';
import type { Allowance } from './allowance.ts';
import { buildDeviceProgram, DEVICE_PROGRAM, type Device } from './device-program.ts';

export type Version = 1 | 2;
/** Control files and their values, in write order. Each file name begins with its controller. */
export type Settings = readonly (readonly [file: string, value: string | number])[];

/** At least one page on every architecture: a smaller limit would be rounded down to zero. */
const MEMORY_BYTES_MIN = 64 * 1024;
const PERIOD_MICROSECONDS = 100_000;
const QUOTA_MICROSECONDS_MIN = 1000;
/** These files are missing if the kernel has no swap accounting. */
export const SWAP_FILES = ['memory.memsw.limit_in_bytes', 'memory.swap.max'];
/** Missing before Linux 5.15. */
export const IDLE_FILE = 'cpu.idle';

export function buildSettings(
  version: Version,
  { cgroupLimits, devices }: Pick<LaunchSpec, 'cgroupLimits' | 'devices'>,
): Settings {
  const { cpus, cpusMax, memMiBMax, processesMax } = cgroupLimits ?? {};
  return [
    ...(memMiBMax === undefined
      ? []
      : buildMemoryLimit(version, Math.max(MEMORY_BYTES_MIN, Math.ceil(memMiBMax * MIB)))),
    ...(cpus === undefined ? [] : buildWeight(version, cpus)),
    ...(cpusMax === undefined
      ? []
      : buildQuota(version, Math.round(cpusMax * PERIOD_MICROSECONDS))),
    ...(processesMax === undefined ? [] : [['pids.max', processesMax] as const]),
    ...(devices === undefined ? [] : buildDeviceDenials(version, devices)),
  ];
}

export function getController(file: string): string {
  return file.slice(0, file.indexOf('.'));
}

/** One CPU has the weight of an ordinary process. */
export function buildWeight(version: Version, cpus: number): Settings {
  return version === 1
    ? [['cpu.shares', toCpuShares(cpus)]]
    : [['cpu.weight', clamp(cpus * 100, 1, 10_000)]];
}

/**
 * Returns the limits of all tasks together. `Infinity` removes a limit. Unlike a task's, the memory
 * limit leaves swap alone.
 */
export function buildSharedLimits(
  version: Version,
  { cpus, memBytes, processes }: Allowance,
): Settings {
  const format = (amount: number, none = 'max') =>
    Number.isFinite(amount) ? Math.floor(amount) : none;
  const quota = Math.max(QUOTA_MICROSECONDS_MIN, cpus * PERIOD_MICROSECONDS);
  return [
    ['pids.max', format(processes)],
    ...(version === 1
      ? ([['memory.limit_in_bytes', format(memBytes, '-1')]] as const)
      : ([
          ['cpu.max', format(quota)],
          ['memory.max', format(memBytes)],
        ] as const)),
  ];
}

/** The cgroup v1 weight, which Docker accepts for both versions. */
export function toCpuShares(cpus: number): number {
  return clamp(cpus * 1024, 2, 262_144);
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(max, Math.max(min, Math.round(value)));
}

function buildMemoryLimit(version: Version, bytes: number): Settings {
  return Object.entries(
    version === 1
      ? { 'memory.limit_in_bytes': bytes, 'memory.memsw.limit_in_bytes': bytes }
      : { 'memory.max': bytes, 'memory.swap.max': 0 },
  );
}

/** Assumes the default period of a new cgroup. */
function buildQuota(version: Version, microseconds: number): Settings {
  return [[version === 1 ? 'cpu.cfs_quota_us' : 'cpu.max', microseconds]];
}

function buildDeviceDenials(
  version: Version,
  { closed, given }: NonNullable<LaunchSpec['devices']>,
): Settings {
  const open = new Set(given.flatMap(findDevice).map(formatDevice));
  const denied = closed.flatMap(findDevice).filter((device) => !open.has(formatDevice(device)));
  if (version === 1) return denied.map((device) => ['devices.deny', `${formatDevice(device)} rwm`]);
  return denied.length === 0 ? [] : [[DEVICE_PROGRAM, buildDeviceProgram(denied)]];
}

/** Decodes the device's numbers as in makedev(3). Returns nothing if the path is not a device. */
function findDevice(path: string): Device[] {
  const node = statSync(path, { throwIfNoEntry: false });
  if (!node?.isCharacterDevice() && !node?.isBlockDevice()) return [];
  const major = (node.rdev >>> 8) & 0xfff;
  const minor = (node.rdev & 0xff) | ((node.rdev >>> 12) & 0xfff00);
  return [{ type: node.isBlockDevice() ? 'b' : 'c', major, minor }];
}

function formatDevice({ type, major, minor }: Device): string {
  return `${type} ${major}:${minor}`;
}

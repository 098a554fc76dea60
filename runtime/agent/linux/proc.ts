/** Reads process information from Linux's /proc. */

import { readdirSync, readFileSync } from 'node:fs';
import { endianness } from 'node:os';
import type { ProcessUsage } from '#actors/ports/processes.ts';
import { isGone, type ProcessStat, readStat } from '../../basics/process-stat.ts';
import { tryReadText } from '../../basics/try-read.ts';

export { isGone, type ProcessStat, readStat };

export function readAllStats(): ProcessStat[] {
  const stats: ProcessStat[] = [];
  for (const name of readdirSync('/proc')) {
    const first = name.charCodeAt(0);
    if (first < 0x30 || first > 0x39) continue;
    const stat = readStat(Number(name));
    if (stat !== undefined) stats.push(stat);
  }
  return stats;
}

export function compareByAge(a: ProcessStat, b: ProcessStat): number {
  return a.startTime - b.startTime || a.pid - b.pid;
}

/** Returns the process's initial environment; undefined if it is unreadable. */
export function readEnvironment(pid: number): string | undefined {
  return readProc(`/proc/${pid}/environ`);
}

/** The boot id changes at every boot of the host. */
export function readBootId(): string {
  return readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
}

/** Reads the page size and clock tick rate from the auxiliary vector (getauxval(3)). */
export function readKernelUnits(): { readonly pageBytes: number; readonly ticksPerSecond: number } {
  const units = { pageBytes: 4096, ticksPerSecond: 100 };
  const vector = readFileSync('/proc/self/auxv');
  const read =
    endianness() === 'LE'
      ? (offset: number) => Number(vector.readBigUInt64LE(offset))
      : (offset: number) => Number(vector.readBigUInt64BE(offset));
  for (let offset = 0; offset + 16 <= vector.length; offset += 16) {
    if (read(offset) === AT_PAGESZ) units.pageBytes = read(offset + 8);
    if (read(offset) === AT_CLKTCK) units.ticksPerSecond = read(offset + 8);
  }
  return units;
}

export function sumUsage(
  members: readonly ProcessStat[],
  { pageBytes, ticksPerSecond }: ReturnType<typeof readKernelUnits>,
): ProcessUsage {
  const ticks = members.reduce((sum, member) => sum + member.cpuTicks, 0);
  const pages = members.reduce((sum, member) => sum + member.residentPages, 0);
  return {
    cpuSeconds: ticks / ticksPerSecond,
    memBytes: pages * pageBytes,
    processes: members.length,
  };
}

const AT_PAGESZ = 6;
const AT_CLKTCK = 17;

/** Returns undefined on any error, since a process may exit at any time. */
export function readProc(path: string): string | undefined {
  return tryReadText(path, 'latin1');
}

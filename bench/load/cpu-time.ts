/** Processor time that processes have used: unlike a rate it says the same on a machine that is busy with other things. */

import { readFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Linux counts in hundredths of a second on every architecture. */
const TICK_MS = 10;

/** User and system time so far, of all together. Throws for a process that is gone. */
export function cpuTimeMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + ticksOf(pid) * TICK_MS, 0);
}

/** The same with the children that they have waited for; one that is gone counts for nothing. */
export function cpuTimeWithChildrenMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    try {
      return sum + ticksOf(pid, true) * TICK_MS;
    } catch {
      return sum;
    }
  }, 0);
}

/** The name of the program stands in parentheses and may hold spaces: what is counted comes after it. */
function ticksOf(pid: number, withChildren = false): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields.slice(11, withChildren ? 15 : 13).reduce((sum, field) => sum + Number(field), 0);
}

/** Gives the share of this virtual machine's processors that its host has kept from it since this call. */
export function stolenShareFromNow(): () => number {
  const before = machineTicks();
  return () => {
    const { stolen, all } = machineTicks();
    return (stolen - before.stolen) / Math.max(1, all - before.all);
  };
}

/** proc(5): of the first line's numbers the eighth is `steal`, and those behind it are counted twice. */
function machineTicks(): { readonly stolen: number; readonly all: number } {
  const ticks = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number);
  return { stolen: ticks[7] ?? 0, all: ticks.reduce((sum, count) => sum + count, 0) };
}

/** What this process needs for it, in milliseconds. */
export function cpuMsOf(run: () => void): number {
  const before = process.cpuUsage();
  run();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

/** Of this thread so far, in milliseconds. */
export function threadCpuMs(): number {
  // Brings it up to date: findings/node-thread-cpu-usage-lags.sh.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

/** Before a measurement, so that it does not pay for what its preparation has left. */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
}

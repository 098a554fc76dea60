/**
 * Reads the cpu time of processes, which depends less on other load on the host than throughput
 * does.
 */

import { readFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Linux reports cpu time in units of 10 ms on every architecture. */
const TICK_MS = 10;

/** Returns the processes' total user and system time. Throws if one has exited. */
export function cpuTimeMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + readTicks(pid) * TICK_MS, 0);
}

/** Like `cpuTimeMs`, but includes reaped children and skips processes that have exited. */
export function cpuTimeWithChildrenMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    try {
      return sum + readTicks(pid, true) * TICK_MS;
    } catch {
      return sum;
    }
  }, 0);
}

/**
 * The command name is in parentheses and may contain spaces, so fields are counted from the last
 * `)`.
 */
function readTicks(pid: number, withChildren = false): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields.slice(11, withChildren ? 15 : 13).reduce((sum, field) => sum + Number(field), 0);
}

/**
 * Returns a function that reports the share of cpu time stolen by the hypervisor since this call.
 */
export function stolenShareFromNow(): () => number {
  const before = readHostTicks();
  return () => {
    const { stolen, all } = readHostTicks();
    return (stolen - before.stolen) / Math.max(1, all - before.all);
  };
}

/**
 * See proc(5): the eighth number of the first line is `steal`. Later numbers are already included
 * in earlier ones.
 */
function readHostTicks(): { readonly stolen: number; readonly all: number } {
  const ticks = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number);
  return { stolen: ticks[7] ?? 0, all: ticks.reduce((sum, count) => sum + count, 0) };
}

/** Returns the cpu time in ms that this process spends in `run`. */
export function measureCpuMs(run: () => void): number {
  const before = process.cpuUsage();
  run();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

/** Returns this thread's cpu time in ms. */
export function threadCpuMs(): number {
  // Refreshes the thread's counters; see docs/findings/node-thread-cpu-usage-lags.sh.
  process.cpuUsage();
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

/** Call before a measurement, so that it does not include collecting the setup's garbage. */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
}

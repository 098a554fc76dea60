/** Measures the cpu time and the peak memory of processes and their descendants. */
import { globSync, writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { withDescendants } from '../coord/process-tree.ts';
import { cpuTimeWithChildrenMs } from '../load/cpu-time.ts';

const QUIET_INTERVAL_MS = 150;
/** The share of a core below which the processes count as idle. */
const QUIET_SHARE = 0.1;
const QUIET_CHECKS_MAX = 20;

/**
 * Includes the descendants, also those that have exited. A process with less than a tick would count
 * as nothing until its exit, so the case that stops it would pay for its start.
 */
export function readTreeCpuMs(pid: number): number {
  return withDescendants([pid])
    .map((one) => Math.max(cpuTimeWithChildrenMs([one]), readOwnCpuMs([one])))
    .reduce((sum, ms) => sum + ms, 0);
}

/**
 * Waits for the work that outlasts a reply, such as replication and archiving. It gives up after
 * three seconds, because some states are never idle.
 */
export async function waitUntilQuiet(pids: readonly number[]): Promise<void> {
  for (let check = 0; check < QUIET_CHECKS_MAX; check++) {
    const beforeMs = readOwnCpuMs(pids);
    await pause(QUIET_INTERVAL_MS);
    if (readOwnCpuMs(pids) - beforeMs < QUIET_SHARE * QUIET_INTERVAL_MS) return;
  }
}

/** Finer than the ticks of /proc/PID/stat, but without the children. */
function readOwnCpuMs(pids: readonly number[]): number {
  const paths = globSync(pids.map((pid) => `/proc/${pid}/task/*/schedstat`));
  return paths.reduce((sum, path) => sum + Number.parseInt(tryReadText(path) ?? '0', 10), 0) / 1e6;
}

/** See proc_pid_clear_refs(5). */
export function resetPeaks(pids: readonly number[]): void {
  for (const pid of pids)
    try {
      writeFileSync(`/proc/${pid}/clear_refs`, '5');
    } catch (error) {
      if (!['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code!)) throw error;
    }
}

/** Returns the largest resident size that one of the processes has had since `resetPeaks`. */
export function readPeakMib(pids: readonly number[]): number {
  const read = (pid: number) => /^VmHWM:\s+(\d+)/m.exec(tryReadText(`/proc/${pid}/status`) ?? '');
  return Math.max(...pids.map((pid) => Number(read(pid)?.[1] ?? 0))) / 1024;
}

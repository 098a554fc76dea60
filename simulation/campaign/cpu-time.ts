/** Limits a seed by cpu time, because its elapsed time depends on what else the host runs. */
import { readFileSync } from 'node:fs';

export const CPU_POLL_MS = 200;
/** Linux's USER_HZ. */
const TICKS_PER_SECOND = 100;

/** The kernel's count is available even while the process is in an endless loop. */
export function readCpuSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const [userTicks, systemTicks] = stat.slice(stat.lastIndexOf(')')).split(' ').slice(12);
  return (Number(userTicks) + Number(systemTicks)) / TICKS_PER_SECOND;
}

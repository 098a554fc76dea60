/** Reads the cpu times that the test runner's summary shows. */
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';

/** USER_HZ, the unit of /proc/PID/stat, is 100 on every architecture that Node supports. */
const TICKS_PER_SECOND = 100;

/**
 * Returns the cpu seconds of a process, and of the descendants that it has waited for. A daemon or a
 * container is nobody's descendant here, so only the host's time includes it.
 * @param {number | 'self'} pid
 */
export function readCpuSeconds(pid) {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The command's name may contain spaces. Fields 14 to 17 are utime, stime, cutime and cstime.
  const [user, system, childUser, childSystem] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 15)
    .map((ticks) => Number(ticks) / TICKS_PER_SECOND);
  return { own: user + system, children: childUser + childSystem };
}

/** Returns the cpu seconds that all processes of the host have used since its boot. */
export function readHostCpuSeconds() {
  return cpus().reduce((sum, { times: t }) => sum + t.user + t.nice + t.sys + t.irq, 0) / 1000;
}

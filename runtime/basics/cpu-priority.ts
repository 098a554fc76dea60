/**
 * Gives the control plane cpu time before tasks and other programs
 * (docs/design/actors.md#busy-hosts). Its processes lower their nice value if they may, and
 * whatever an agent starts runs that many levels below the agent, but never above an ordinary
 * program.
 *
 * Linux keeps a nice value for each thread, and one for each session's autogroup. Outside cpu
 * cgroups, only the autogroup's counts against other sessions (sched(7)).
 *
 * Priorities are best effort: the right may be missing, and the process may have exited.
 */
import { readdirSync, writeFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';
import { MesozooError } from '#protocol/core/errors.ts';
import { readStat } from './process-stat.ts';
import { succeeds } from './try-read.ts';

/** Ten nice levels are a factor of about nine in cpu weight. */
const DEFAULT_LEVELS = 10;
const NICE_MAX = 19;
/** The kernel's ratio between the cpu weights of two adjacent nice values. */
const WEIGHT_PER_NICE_LEVEL = 1.25;

/** Returns the nice levels between the control plane and tasks. Throws BAD_ARGUMENT. */
export function readPriorityLevels(text = process.env.MESOZOO_CPU_PRIORITY): number {
  if (text === undefined || text === '') return DEFAULT_LEVELS;
  if (/^\d+$/.test(text) && Number(text) <= NICE_MAX) return Number(text);
  throw new MesozooError(
    'BAD_ARGUMENT',
    `MESOZOO_CPU_PRIORITY: expected a whole number from 0 to ${NICE_MAX} (given: ${text})`,
  );
}

/** Returns the same distance as a ratio of cpu weights, because nice values do not count between cgroups. */
export function computeWeightRatio(): number {
  return WEIGHT_PER_NICE_LEVEL ** readPriorityLevels();
}

/**
 * Raises the priority of a process of the control plane, unless it was started with a positive nice
 * value or lacks the right (CAP_SYS_NICE or RLIMIT_NICE). Throws BAD_ARGUMENT.
 */
export function raisePriority(pid = process.pid): void {
  const levels = readPriorityLevels();
  if (levels === 0 || getPriority() > 0) return;
  const nice = Math.min(getPriority(), -levels);
  // The session of a process in the foreground also contains the user's shell.
  if (setNice(pid, nice) && isSessionLeader(pid)) setAutogroupNice(pid, nice);
}

/** Returns the nice value of tasks, and of the other processes that this agent starts. */
export function computeTaskNice(ownNice = getPriority(), levels = readPriorityLevels()): number {
  return Math.min(NICE_MAX, Math.max(0, ownNice + levels));
}

/** Call right after an agent has started a process, before that process starts others. */
export function lowerPriority({ pid }: { readonly pid?: number | undefined }): void {
  if (pid !== undefined) setNice(pid, computeTaskNice());
}

/**
 * Returns false if the kernel refuses. Without CAP_SYS_ADMIN it accepts one change per 100 ms on the
 * whole host.
 */
export function setAutogroupNice(pid: number, nice: number): boolean {
  return succeeds(() => writeFileSync(`/proc/${pid}/autogroup`, String(nice), { flag: 'r+' }));
}

/** Sets the main thread first, so that threads which start meanwhile inherit the value. */
function setNice(pid: number, nice: number): boolean {
  return succeeds(() => {
    setPriority(pid, nice);
    for (const thread of readdirSync(`/proc/${pid}/task`))
      succeeds(() => setPriority(Number(thread), nice));
  });
}

function isSessionLeader(pid: number): boolean {
  return readStat(pid)?.session === pid;
}

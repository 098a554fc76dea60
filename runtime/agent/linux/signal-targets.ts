/**
 * Finds the server among a task's processes. A signal for all of them would kill the shell that
 * started the server, and the server's workers.
 */
import { constants } from 'node:os';
import { basename } from 'node:path';
import type { TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import { type ProcessStat, readProc } from './proc.ts';

const SHELL_NAME = /^-?(a|ba|da|k|z)?sh$/;
/**
 * Programs that start another and exit with it. What they do with a signal is of no use: `su` kills
 * its child two seconds later, `timeout` signals all workers, and `npm` only its shell.
 */
const LAUNCHER_NAME =
  /^Name:\t(npm( .*)?|bwrap|docker-init|dumb-init|tini(-static)?|su|runuser|sudo|timeout)$/m;

export interface Disposition {
  readonly kind: 'shell' | 'launcher' | 'program';
  readonly handles: boolean;
}

/** Returns what a process is, and whether it handles the signal. */
export function readDisposition({ pid }: ProcessStat, signal: TaskSignal): Disposition {
  const status = readProc(`/proc/${pid}/status`) ?? '';
  const catches = isInMask(status, 'SigCgt', signal);
  if (LAUNCHER_NAME.test(status)) return { kind: 'launcher', handles: catches };
  // The name in `status` is that of the script.
  const [program = ''] = readProc(`/proc/${pid}/cmdline`)?.split('\0', 1) ?? [];
  if (SHELL_NAME.test(basename(program))) return { kind: 'shell', handles: catches };
  // A server that uses signalfd or sigwait blocks the signal instead of catching it. During sigwait
  // itself, the kernel shows it as unblocked.
  const awaits = isInMask(status, 'SigBlk', signal) || sleepsIn(pid, 'sigtimedwait');
  return { kind: 'program', handles: catches || awaits };
}

/** Returns the topmost of `roots` and their descendants that match. */
export function findTopmost(
  members: readonly ProcessStat[],
  roots: readonly ProcessStat[],
  matches: (member: ProcessStat) => boolean,
): ProcessStat[] {
  const children = Map.groupBy(members, ({ parent }) => parent);
  const found: ProcessStat[] = [];
  // Not recursive, because a task's processes can be nested deeper than the stack allows.
  const reached = new Set(roots);
  for (const member of reached)
    if (matches(member)) found.push(member);
    else for (const child of children.get(member.pid) ?? []) reached.add(child);
  return found;
}

/** Returns the pids of the processes above `descendants`. */
export function findAncestors(
  members: readonly ProcessStat[],
  descendants: readonly ProcessStat[],
): Set<number> {
  const parents = new Map(members.map(({ pid, parent }) => [pid, parent]));
  const ancestors = new Set(descendants.map(({ parent }) => parent));
  for (const pid of ancestors) ancestors.add(parents.get(pid) ?? pid);
  return ancestors;
}

/**
 * Returns the topmost processes that handle the signal; shells and launchers only if there is no
 * other. Only the first member and its descendants count, which excludes checks and exec commands.
 */
export function findReloadTargets(
  members: readonly ProcessStat[],
  signal: TaskSignal,
): ProcessStat[] {
  const find = (matches: (found: Disposition) => boolean) =>
    findTopmost(members, members.slice(0, 1), (one) => matches(readDisposition(one, signal)));
  const servers = find(({ kind, handles }) => handles && kind === 'program');
  return servers.length > 0 ? servers : find(({ handles }) => handles);
}

/** Whether the process sleeps in a kernel function whose name contains `call`. */
export function sleepsIn(pid: number, call: string): boolean {
  return readProc(`/proc/${pid}/wchan`)?.includes(call) === true;
}

/** A shell starts its background jobs with SIGINT and SIGQUIT ignored. A program may undo that. */
export function isBackgroundJob({ pid }: ProcessStat): boolean {
  return isInMask(readProc(`/proc/${pid}/status`) ?? '', 'SigIgn', 'SIGQUIT');
}

/** `status` is the text of /proc/PID/status. */
function isInMask(status: string, field: string, signal: TaskSignal): boolean {
  const mask = BigInt(`0x${new RegExp(`^${field}:\t(\\w+)`, 'm').exec(status)?.[1] ?? 0}`);
  return ((mask >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n;
}

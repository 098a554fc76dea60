/**
 * Finds the server among a task's processes. A signal for all of them would kill the shell that
 * started the server, and the server's workers.
 */
import { constants } from 'node:os';
import { basename } from 'node:path';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { isApptainer } from './apptainer.ts';
import { type ProcessStat, readProc } from './proc.ts';

const SHELL_NAME = /^-?(a|ba|da|k|z)?sh$/;
/**
 * The agent's own bubblewrap, and the launchers that docs/reference/deployments.md names.
 * What they do with a signal is of no use: `su` kills its child two seconds later, `timeout` signals
 * all workers, and `npm` only its shell.
 */
const LAUNCHER_NAME = /^Name:\t(bwrap|npm( .*)?|su|runuser|sudo|timeout)$/m;
/** An init process would forward a reload signal to a shell, which dies of it. */
const INIT_NAME = /^Name:\t(docker-init|podman-init|catatonit|dumb-init|tini(-static)?)$/m;
const IGNORED_BY_DEFAULT: readonly string[] = ['SIGCHLD', 'SIGURG', 'SIGWINCH'];

export interface Disposition {
  readonly kind: 'shell' | 'launcher' | 'init' | 'program';
  readonly handles: boolean;
}

/** Returns what a process is, and whether it handles the signal. */
export function readDisposition(member: ProcessStat, signal: TaskSignal): Disposition {
  const { pid } = member;
  // The process may have exited since it was listed. It then counts as one without a handler.
  const status = readProc(`/proc/${pid}/status`) ?? '';
  const catches = isInMask(status, 'SigCgt', signal);
  // The name in `status` is that of the script.
  const [program = '', ...args] = readProc(`/proc/${pid}/cmdline`)?.split('\0') ?? [];
  if (SHELL_NAME.test(basename(program))) {
    // A shell catches SIGINT even without a trap.
    const handles = catches && !(signal === 'SIGINT' && isCommandWithoutTrap(args));
    return { kind: 'shell', handles };
  }
  if (LAUNCHER_NAME.test(status) || isApptainer(member))
    return { kind: 'launcher', handles: catches };
  // A server that uses signalfd or sigwait blocks the signal instead of catching it. During sigwait
  // itself, the kernel shows it as unblocked.
  const awaits = isInMask(status, 'SigBlk', signal) || isInSigwait(pid);
  return { kind: INIT_NAME.test(status) ? 'init' : 'program', handles: catches || awaits };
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
  return servers.length > 0 ? servers : find(({ kind, handles }) => handles && kind !== 'init');
}

/** Returns the topmost handlers, from the first member down, of a signal that the task should survive. */
export function findHandlers(members: readonly ProcessStat[], signal: TaskSignal): ProcessStat[] {
  const find = (trustsEveryShell: boolean) =>
    findTopmost(members, members.slice(0, 1), (member) => {
      const { kind, handles } = readDisposition(member, signal);
      if (!handles || kind !== 'shell') return handles && kind === 'program';
      // With a trap for EXIT, bash catches every fatal signal, and then dies of it. A shell that
      // also catches SIGABRT probably has only that trap, so we choose it only if there is no other
      // handler.
      return trustsEveryShell || !readDisposition(member, 'SIGABRT').handles;
    });
  const handlers = find(false);
  return handlers.length > 0 ? handlers : find(true);
}

/** Whether the process would handle the signal or die of it. Suspending and continuing do not count. */
export function isAffectedBy(pid: number, signal: TaskSignal): boolean {
  const status = readProc(`/proc/${pid}/status`);
  if (status === undefined || signal === 'SIGSTOP' || signal === 'SIGCONT') return false;
  if (isInMask(status, 'SigCgt', signal) || isInSigwait(pid)) return true;
  // The kernel queues a blocked signal even if it is ignored, and signalfd(2) can read it. A shell
  // blocks signals only while it forks.
  const [program = ''] = readProc(`/proc/${pid}/cmdline`)?.split('\0') ?? [];
  if (isInMask(status, 'SigBlk', signal) && !SHELL_NAME.test(basename(program))) return true;
  return !isInMask(status, 'SigIgn', signal) && !IGNORED_BY_DEFAULT.includes(signal);
}

/** Whether the process has been sent the signal while it blocks it. */
export function isPending(pid: number, signal: TaskSignal): boolean {
  return isInMask(readProc(`/proc/${pid}/status`) ?? '', 'ShdPnd', signal);
}

function isInSigwait(pid: number): boolean {
  return readProc(`/proc/${pid}/wchan`)?.includes('sigtimedwait') === true;
}

/** Whether a shell's arguments are `-c COMMAND`, possibly after other options, without a `trap`. */
function isCommandWithoutTrap(args: readonly string[]): boolean {
  const isOption = (arg: string, at: number) =>
    /^[-+]/.test(arg) || /^[-+]\w*o$/.test(args[at - 1] ?? '');
  const operand = args.findIndex((arg, at) => !isOption(arg, at));
  const hasCommand = args.slice(0, operand).some((option) => /^-\w*c/.test(option));
  return hasCommand && !/\btrap\s/.test(args[operand] ?? '');
}

/** `status` is the text of /proc/PID/status. */
function isInMask(status: string, field: string, signal: TaskSignal): boolean {
  const mask = BigInt(`0x${new RegExp(`^${field}:\t(\\w+)`, 'm').exec(status)?.[1] ?? 0}`);
  return ((mask >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n;
}

/** Formats a task's result for the CLI, job output and notifications. */

import { limits } from '../../core/limits.ts';
import { isFinal } from '../task-states.ts';
import type { RequeueView, TaskWith } from '../task-views.ts';

type EndField = 'reason' | 'message' | 'exitCode' | 'signal' | 'memoryKill';
type End = TaskWith<EndField>;

/** For these reasons, the message is more informative than the signal that killed the task. */
const REASONS_WITH_MESSAGE = /^REASON_(CONTAINER_(LIMITATION|LAUNCH)|TASK_HEALTH|RESULTS_MISSING)/;

/**
 * Hints for the shell's conventional exit codes. They are questions, because a program may use
 * these codes too.
 */
const HINTS: Readonly<Record<number, string>> = {
  126: ' (a program that is not executable? Try chmod +x)',
  127: ' (a program that was not found? Check its name and the PATH)',
};

/** Adds to `text` that a process was killed for memory, if one was. */
export function withMemoryKill(text: string, memoryKill: string | undefined): string {
  return memoryKill === undefined
    ? text
    : `${text && `${text}; `}a process was killed: ${memoryKill}`;
}

/** Formats an exit code, with a hint if there is one: `3` or `126 (…)`. */
export function formatExitCode(exitCode: number): string {
  return `${exitCode}${HINTS[exitCode] ?? ''}`;
}

/**
 * Formats a cause that the task's own output does not show: a limit, a failed check or a failed
 * launch. Otherwise returns undefined.
 */
export function formatCause({ reason, message, memoryKill }: End): string | undefined {
  if (reason === 'REASON_MAX_COMPLETION_TIME_REACHED')
    return withMemoryKill('timed out', memoryKill);
  if (reason === 'REASON_DEADLINE_REACHED')
    return withMemoryKill('its deadline has passed', memoryKill);
  if (reason === 'REASON_LEASE_ENDED') return message ?? 'its lease has ended';
  return REASONS_WITH_MESSAGE.test(reason ?? '') ? (message ?? reason) : undefined;
}

/**
 * Formats the cause, else the signal (`SIGKILL`), else the exit code (`exit code 3`). Returns
 * undefined if none is known.
 */
export function formatExit(end: End): string | undefined {
  const { signal, exitCode } = end;
  const code = exitCode === undefined ? undefined : `exit code ${formatExitCode(exitCode)}`;
  const exit = signal ?? code;
  return formatCause(end) ?? (exit && withMemoryKill(exit, end.memoryKill));
}

/**
 * Formats why a task failed or was killed. Returns an empty string for a task that has not
 * ended, or that finished without losing a process for memory.
 */
export function formatFailure(task: TaskWith<EndField | 'state' | 'array' | 'attempts'>): string {
  if (!isFinal(task.state)) return '';
  if (task.state === 'TASK_FINISHED') return withMemoryKill('', task.memoryKill);
  if (task.array !== undefined && task.message !== undefined)
    return formatCause(task) ?? task.message;
  const text = formatExit(task);
  if (text !== undefined) return text;
  if (task.state === 'TASK_KILLED' && task.attempts === 0) return 'before it was started';
  return task.message ?? (task.reason === 'REASON_TASK_KILLED' ? 'on request' : task.reason) ?? '';
}

/** `the host was rebooted while the task was running (loss 2 of 5)` */
export function formatRequeue({ reason, message, loss }: RequeueView): string {
  const words =
    reason === 'REASON_REQUEUED' ? 'a requeue was requested' : reason?.replace('REASON_', '');
  const cause = message ?? words?.toLowerCase().replaceAll('_', ' ') ?? 'unknown';
  const count = loss === undefined ? '' : ` (loss ${loss} of ${limits.lossesUntilHeld})`;
  return cause.replace(/^[A-Z](?=[a-z ])/, (letter) => letter.toLowerCase()) + count;
}

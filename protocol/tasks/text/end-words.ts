/** How a task has ended, in a few words: the same on the command line, in a job's lines and in a notification. */
import type { TaskSummary } from '../task-endings.ts';
import { isFinal } from '../task-states.ts';

type End = Pick<TaskSummary, 'reason' | 'message' | 'exitCode' | 'signal'>;

/** Their messages say more than the signal by which the agent or the kernel has ended the task. */
const TOLD_BY_MESSAGE = /^REASON_(CONTAINER_(LIMITATION|LAUNCH)|TASK_HEALTH|RESULTS_MISSING)/;

/** As shells use them. A program may end with one for a reason of its own, hence the question. */
const HINTS: Readonly<Record<number, string>> = {
  126: ' (a program that is not executable? Try chmod +x)',
  127: ' (a program that was not found? Check its name and the PATH)',
};

/** `3`, or `126 (…)` with what to do. */
export function exitCodeInWords(exitCode: number): string {
  return `${exitCode}${HINTS[exitCode] ?? ''}`;
}

/** A limit, a check or a start that failed: what the task's own output does not tell. Undefined for other ends. */
export function causeInWords({ reason, message }: End): string | undefined {
  if (reason === 'REASON_MAX_COMPLETION_TIME_REACHED') return 'timed out';
  if (reason === 'REASON_DEADLINE_REACHED') return 'its deadline has passed';
  return TOLD_BY_MESSAGE.test(reason ?? '') ? (message ?? reason) : undefined;
}

/** That cause, or `SIGKILL`, or `exit code 3`; undefined where none of them is known. */
export function endInWords(end: End): string | undefined {
  const { signal, exitCode } = end;
  const code = exitCode === undefined ? undefined : `exit code ${exitCodeInWords(exitCode)}`;
  return causeInWords(end) ?? signal ?? code;
}

/** `exit code 3`, `SIGKILL`, `timed out`, or the reason; empty for a task that finished or goes on. */
export function howItEnded(task: TaskSummary): string {
  if (!isFinal(task.state) || task.state === 'TASK_FINISHED') return '';
  if (task.array !== undefined && task.message !== undefined)
    return causeInWords(task) ?? task.message;
  const words = endInWords(task);
  if (words !== undefined) return words;
  if (task.state === 'TASK_KILLED' && task.attempts === 0) return 'before it was started';
  return task.message ?? task.reason ?? '';
}

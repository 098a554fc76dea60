/** A task's resource usage, compared with its request. */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { formatDuration, formatMebibytes } from '#protocol/core/format.ts';
import type { AttemptView, TaskView, TaskWith, Used } from '#protocol/tasks/task-views.ts';
import { formatRequeue } from '#protocol/tasks/text/format-result.ts';
import { sanitize } from '../format/sanitize.ts';
import { formatNumber, formatTable } from '../format/table.ts';
import { formatLocalTime } from '../format/times.ts';
import { getAllocation } from './allocation.ts';

type TaskUsage = Partial<Used> & { readonly wallSeconds: number };
type Run = Partial<AttemptView>;

/**
 * The usage of the last attempt, or of all elements of an array. Undefined before the start; only
 * the wall time while running.
 */
export function getUsage(task: TaskView, nowMs: number): TaskUsage | undefined {
  return getRunUsage(getLastRun(task), nowMs);
}

/** `getUsage` for a task that is not an array. */
export function getAttemptUsage(
  { attempt, endedAtMs }: TaskWith<'attempt' | 'endedAtMs'>,
  nowMs: number,
): TaskUsage | undefined {
  return attempt && getRunUsage({ ...attempt, endedAtMs: attempt.endedAtMs ?? endedAtMs }, nowMs);
}

/**
 * Formats an empty line and a table with one row per attempt; an empty string if the task never
 * started, and was never requeued. The cause of each requeue follows the table.
 */
export function formatUsage(task: TaskView, nowMs: number): string {
  const runs = [...(task.earlierAttempts ?? []), getLastRun(task)];
  if (runs.every(({ startedAtMs, requeue }) => (startedAtMs ?? requeue) === undefined)) return '';
  const { timeoutSeconds } = task.request;
  const rows = runs.map((run, index) => ({
    ...run,
    usage: getRunUsage(run, nowMs),
    requested: run.resources ?? getAllocation(task),
    number: task.array ? 'all' : task.attempts - runs.length + index + 1,
  }));
  const limit =
    timeoutSeconds === undefined || task.array
      ? ''
      : ` of ${formatDuration(timeoutSeconds * 1000)}`;
  return `\n${formatTable(
    [
      { title: task.array ? 'ELEMENTS' : 'ATTEMPT', value: (row) => row.number },
      { title: 'AGENT', value: ({ agentId }) => agentId && getAgentName(agentId) },
      { title: 'STARTED', value: ({ startedAtMs }) => startedAtMs && formatLocalTime(startedAtMs) },
      {
        title: 'WALL TIME',
        value: ({ usage }) => usage && formatDuration(usage.wallSeconds * 1000) + limit,
      },
      { title: 'CPU TIME', value: ({ used }) => used && `${formatNumber(used.cpuSeconds, 2)}s` },
      { title: 'PEAK MEMORY', value: ({ used }) => used?.memMiB && formatMebibytes(used.memMiB) },
      {
        title: 'REQUESTED',
        value: ({ requested }) =>
          `${requested.cpus} cpus${requested.mem ? `, ${formatMebibytes(requested.mem)}` : ''}`,
      },
      { title: 'EXIT', value: (row) => row.signal ?? row.exitCode },
    ],
    rows,
  )}${runs.map(formatCause).join('')}`;
}

function formatCause({ hostname, requeue, exitCode }: Run): string {
  if (requeue === undefined) return '';
  const line = `Attempt ${requeue.attempt} on ${hostname} was requeued: ${formatRequeue(requeue)}`;
  const isLateSuccess = requeue.reason === 'REASON_AGENT_REMOVED' && exitCode === 0;
  return `${sanitize(line)}${isLateSuccess ? '; the agent reported its success later' : ''}\n`;
}

function getLastRun({ attempt, array, history, endedAtMs }: TaskView): Run {
  if (array === undefined) return { ...attempt, endedAtMs: attempt?.endedAtMs ?? endedAtMs };
  const startedAtMs = history.find(({ state }) => state === 'TASK_RUNNING')?.atMs;
  return { startedAtMs, endedAtMs, used: array.used };
}

/** The wall time is compared with the time limit, so it too leaves out suspensions. */
function getRunUsage(run: Run, nowMs: number): TaskUsage | undefined {
  const { startedAtMs, endedAtMs, used, suspendedAtMs, suspendedMs = 0 } = run;
  if (startedAtMs === undefined) return undefined;
  const wallMs = (suspendedAtMs ?? endedAtMs ?? nowMs) - startedAtMs - suspendedMs;
  return { ...used, wallSeconds: Math.max(0, Math.round(wallMs)) / 1000 };
}

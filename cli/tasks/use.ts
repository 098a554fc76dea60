/** What a task has used, beside what it asked for. */
import type { AttemptView, TaskView, Used } from '../../protocol/tasks/task-api.ts';
import { duration, mebibytes, round, table } from '../format/table.ts';
import { localTime } from '../format/times.ts';
import { bookedFor } from './booked.ts';

type Use = Partial<Used> & { readonly wallSeconds: number };
type Run = Partial<AttemptView>;

/** By its last try, or by all elements of an array; undefined before the start. While it runs only the wall time is known. */
export function usedBy(task: TaskView, nowMs: number): Use | undefined {
  return useOf(lastRunOf(task), nowMs);
}

/** A row for each try, behind an empty line; nothing for a task that has had none. */
export function useText(task: TaskView, nowMs: number): string {
  const runs = [...(task.earlierAttempts ?? []), lastRunOf(task)];
  if (runs.every(({ startedAtMs }) => startedAtMs === undefined)) return '';
  const { timeoutSeconds } = task.request;
  const rows = runs.map((run, index) => ({
    ...run,
    use: useOf(run, nowMs),
    asked: run.resources ?? bookedFor(task),
    number: task.array ? 'all' : task.attempts - runs.length + index + 1,
  }));
  const limit =
    timeoutSeconds === undefined || task.array ? '' : ` of ${duration(timeoutSeconds * 1000)}`;
  return `\n${table(
    [
      { title: task.array ? 'ELEMENTS' : 'TRY', value: (row) => row.number },
      { title: 'AGENT', value: (row) => row.agentId },
      { title: 'STARTED', value: ({ startedAtMs }) => startedAtMs && localTime(startedAtMs) },
      { title: 'WALL TIME', value: ({ use }) => use && duration(use.wallSeconds * 1000) + limit },
      { title: 'CPU TIME', value: ({ used }) => used && `${round(used.cpuSeconds, 2)}s` },
      { title: 'MOST MEMORY', value: ({ used }) => used?.memMiB && mebibytes(used.memMiB) },
      {
        title: 'ASKED FOR',
        value: ({ asked }) => `${asked.cpus} cpus${asked.mem ? `, ${mebibytes(asked.mem)}` : ''}`,
      },
      { title: 'EXIT', value: (row) => row.signal ?? row.exitCode },
    ],
    rows,
  )}`;
}

function lastRunOf({ attempt, array, history, endedAtMs }: TaskView): Run {
  if (array === undefined) return { ...attempt, endedAtMs: attempt?.endedAtMs ?? endedAtMs };
  const startedAtMs = history.find(({ state }) => state === 'TASK_RUNNING')?.atMs;
  return { startedAtMs, endedAtMs, used: array.used };
}

function useOf({ startedAtMs, endedAtMs, used }: Run, nowMs: number): Use | undefined {
  if (startedAtMs === undefined) return undefined;
  return {
    ...used,
    wallSeconds: Math.max(0, Math.round((endedAtMs ?? nowMs) - startedAtMs)) / 1000,
  };
}

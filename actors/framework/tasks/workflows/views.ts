/** Builds the public views of runs. Their states are public, as those of tasks are; their data is not. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import { parseQualifiedName, qualifyName } from '#protocol/auth/owned-names.ts';
import { formatList } from '#protocol/core/format.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import type { RunStatus, RunSummary, RunView } from '#protocol/workflows/run-views.ts';
import { getFunctionKey, type RunTask, withInput } from '../model/calls.ts';
import { parseRunId } from '../model/run-keys.ts';
import { mayControlTask } from '../queries/authorization.ts';
import type { TaskStore } from '../store/task-store.ts';

const NAMES_LISTED_MAX = 5;

export function getRunStatus({ chart, run }: RunTask): RunStatus {
  if (chart.isFinal) return chart.state === 'TASK_FINISHED' ? 'done' : 'cancelled';
  if (run.ending !== undefined) return 'active';
  if (run.error !== undefined) return 'stopped';
  return chart.context.held ? 'held' : 'active';
}

export function toRunSummary(task: RunTask, caller: Caller): RunSummary {
  const { run, submittedAtMs } = task;
  const { name, owner } = parseQualifiedName(getFunctionKey(task));
  return {
    workflow: qualifyName(name, owner, caller.name),
    id: mayControlTask(caller, task) ? parseRunId(task.request.idempotencyKey) : undefined,
    taskId: task.id,
    number: task.order,
    owner: task.owner,
    status: getRunStatus(task),
    states: run.snapshot?.states ?? [],
    startedAtMs: submittedAtMs,
    changedAtMs: task.endedAtMs ?? run.transitions.at(-1)?.atMs ?? submittedAtMs,
  };
}

export function toRunView(
  task: RunTask,
  caller: Caller,
  taskStore: TaskStore,
  nowMs: number,
): RunView {
  const { run } = task;
  const common = { ...toRunSummary(task, caller), pending: run.pending.length, nowMs };
  if (!mayControlTask(caller, task))
    return {
      ...common,
      redacted: true,
      steps: [],
      timers: [],
      transitions: [],
      transitionsDropped: 0,
    };
  return {
    ...common,
    input: withInput(task).input,
    context: run.snapshot?.context,
    output: task.chart.isFinal ? task.attempt?.result : undefined,
    failure: run.error,
    steps: run.steps.map(({ name, taskId, isAbandoned }) => {
      return { name, taskId, state: taskStore.get(taskId)?.chart.state, isAbandoned };
    }),
    timers: run.timers.map(({ name, dueAtMs, event }) => ({ name: event?.type ?? name, dueAtMs })),
    transitions: run.transitions,
    transitionsDropped: run.transitionsDropped ?? 0,
  };
}

/** Explains an idle run. */
export function explainRun(
  task: RunTask,
  caller: Caller,
  taskStore: TaskStore,
): Pick<ExplainReply, 'summary' | 'waitingFor' | 'remedy'> {
  const { snapshot, steps, timers, error, ending } = task.run;
  const where = snapshot
    ? `in ${formatList([...snapshot.states], NAMES_LISTED_MAX)}`
    : 'at its start';
  const numbers = steps.flatMap(({ taskId }) => taskStore.get(taskId)?.order ?? []).map(String);
  const tasks = `task ${formatList(numbers, NAMES_LISTED_MAX)}`;
  if (ending !== undefined)
    return {
      summary: `the run is ${ending}, and waits for the end of ${tasks}`,
      waitingFor: 'end',
    };
  if (error !== undefined) {
    const cause = mayControlTask(caller, task) ? `: ${error.name}: ${error.message}` : '';
    return {
      summary: `an error has stopped the run ${where}${cause}`,
      waitingFor: 'release',
      remedy: `repair the cause, and run "mesozoo workflow retry ${task.order}"`,
    };
  }
  if (task.chart.context.held)
    return { summary: `the run is held ${where}`, waitingFor: 'release' };
  const awaited = [numbers.length > 0 && tasks, timers.length > 0 && 'a timer', 'an event'];
  return {
    summary: `the run waits ${where} for ${awaited.filter(Boolean).join(' or ')}`,
    waitingFor: 'event',
  };
}

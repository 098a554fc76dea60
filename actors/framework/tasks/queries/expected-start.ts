/** Adds the scheduler's forecast to the views of waiting tasks. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';

interface ExpectedStartDeps {
  readonly deps: Pick<BundledDeps, 'getExpectedStartMs'>;
  readonly taskStore: TaskStore;
}

export function addExpectedStart({ deps, taskStore }: ExpectedStartDeps, view: TaskView): TaskView {
  const task = taskStore.get(view.taskId as TaskId);
  const expectedStartMs = task && getExpectedStartMs(task, deps.getExpectedStartMs);
  return expectedStartMs === undefined ? view : { ...view, expectedStartMs };
}

/** The start of an array is that of its next element. */
export function getExpectedStartMs(
  task: Task,
  forecast: BundledDeps['getExpectedStartMs'],
): number | undefined {
  const { chart, request, array } = task;
  if (chart.value === 'scheduled') return request.beginAtMs;
  if (chart.value === 'retrying') return task.retryAtMs;
  const next =
    array === undefined ? task : array.live.values().find(({ attempts }) => attempts === 0);
  return next?.chart.value === 'queued' ? forecast(next.id) : undefined;
}

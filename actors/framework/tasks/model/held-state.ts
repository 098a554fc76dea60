import type { Task } from './task.ts';
import type { TaskStateNode } from './task-codec.ts';

/**
 * Returns the state of an unfinished task whose later records were lost, so that its work may have
 * been done. Returns undefined if a user has held or killed it, which stays as it is.
 */
export function holdAfterRestore(
  { array, chart, holdCause }: Task,
  stored: TaskStateNode,
  atMs: number,
): TaskStateNode | undefined {
  const isHeld = array?.held ?? chart.context.held;
  if (chart.context.killRequested || (isHeld && holdCause === undefined)) return undefined;
  const marked = { ...stored, holdCause: 'restore' } as const;
  if (array !== undefined) return { ...marked, array: { ...stored.array!, held: true } };
  if (chart.isActive) return marked;
  if (chart.value !== 'queued') return { ...marked, chart: { ...stored.chart, held: true } };
  return {
    ...marked,
    state: 'TASK_BLOCKED',
    chart: { ...stored.chart, value: 'held', held: true },
    history: [...stored.history, { state: 'TASK_BLOCKED', atMs }],
  };
}

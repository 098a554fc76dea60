/** Selects the ended tasks to archive next, oldest first. */

import { limits } from '#protocol/core/limits.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { Retention } from './options.ts';

/**
 * The batch size. Removing this many tasks, with one usage write each at worst, fits into one
 * transaction and a short turn.
 */
const BATCH_TASKS_MAX = 300;
const BATCH_BYTES_MAX = 4 * 1024 * 1024;
/** The estimated size of an environment variable, an array value or a dependency. */
const VALUE_BYTES = 64;

/** Returns one batch, and whether more tasks are due. */
export function selectDueTasks(
  taskStore: TaskStore,
  retention: Pick<Retention, 'timeMs' | 'count'>,
  wallMs: number,
  mustStay?: (task: Task) => boolean,
): { readonly tasks: readonly Task[]; readonly more: boolean } {
  let surplus = taskStore.endedCount - retention.count;
  let surplusDependencies = taskStore.endedDependencies.usage.total - limits.dependenciesEnded;
  let bytes = 0;
  const tasks: Task[] = [];
  for (const task of taskStore.ended()) {
    // A task that has ended while a clock was far ahead would hold up all later ones.
    const expired = Math.abs(wallMs - (task.endedAtMs ?? wallMs)) > retention.timeMs;
    if (!expired && surplus <= 0 && surplusDependencies <= 0) break;
    if (tasks.length >= BATCH_TASKS_MAX || bytes >= BATCH_BYTES_MAX) return { tasks, more: true };
    surplus -= 1;
    surplusDependencies += taskStore.endedDependencies.weigh(
      task.owner,
      task.request.dependsOn,
      -1,
    );
    if (!canArchive(task) || mustStay?.(task)) continue;
    tasks.push(task);
    bytes += estimateBytes(task);
  }
  return { tasks, more: false };
}

/**
 * A task stays in the tree while it is pinned, and an array stays until its elements are archived.
 */
export function canArchive({ pins, array }: Task): boolean {
  return pins === 0 && (array?.storedElements ?? 0) === 0;
}

function estimateBytes({ payload, request }: Task): number {
  const values =
    (payload?.variables.length ?? 0) +
    (request.array?.values?.length ?? 0) +
    request.dependsOn.length;
  return (payload?.files ?? []).reduce((sum, { bytes }) => sum + bytes, values * VALUE_BYTES);
}

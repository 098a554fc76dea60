/** Selects the ended tasks to archive next, oldest first. */

import type { Task } from '../model/task.ts';
import type { TaskBook } from '../store/task-store.ts';
import type { Retention } from './options.ts';

/**
 * The batch size. Removing this many tasks, with one usage write each at worst, fits into one
 * transaction and a short turn.
 */
const DUE_MAX = 300;
const DUE_BYTES_MAX = 4 * 1024 * 1024;
/** The estimated size of an environment variable or an array value. */
const WORD_BYTES = 64;

/** Returns one batch, and whether more tasks are due. */
export function dueTasks(
  book: TaskBook,
  retention: Pick<Retention, 'timeMs' | 'count'>,
  wallMs: number,
  stays?: (task: Task) => boolean,
): { readonly tasks: readonly Task[]; readonly more: boolean } {
  let surplus = book.endedCount - retention.count;
  let bytes = 0;
  const tasks: Task[] = [];
  for (const task of book.ended()) {
    const expired = wallMs - (task.endedAtMs ?? wallMs) > retention.timeMs;
    if (!expired && surplus <= 0) break;
    if (tasks.length >= DUE_MAX || bytes >= DUE_BYTES_MAX) return { tasks, more: true };
    surplus -= 1;
    if (!mayLeave(task) || stays?.(task)) continue;
    tasks.push(task);
    bytes += roughBytesOf(task);
  }
  return { tasks, more: false };
}

/**
 * A task stays in the tree while it is pinned, and an array stays until its elements are archived.
 */
export function mayLeave({ pins, array }: Task): boolean {
  return pins === 0 && (array?.kept ?? 0) === 0;
}

function roughBytesOf({ brought, request }: Task): number {
  const words = (brought?.variables.length ?? 0) + (request.array?.values?.length ?? 0);
  return (brought?.files ?? []).reduce((sum, { bytes }) => sum + bytes, words * WORD_BYTES);
}

/** Which ended tasks leave the tree next, oldest first. */
import type { TaskBook } from '../model/book.ts';
import type { Task } from '../model/task.ts';
import type { Retention } from '../options.ts';

/** Their removal, with a day's usage for each at worst, fits one multi; their records do not fill a turn. */
const DUE_MAX = 300;
const DUE_BYTES_MAX = 4 * 1024 * 1024;
/** A guess, for a variable or a value of an array. */
const WORD_BYTES = 64;

/** One batch, and whether `more` are due. */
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

/** Not while a blocked task depends on it, and no array before its elements. */
export function mayLeave({ pins, array }: Task): boolean {
  return pins === 0 && (array?.kept ?? 0) === 0;
}

function roughBytesOf({ brought, request }: Task): number {
  const words = (brought?.variables.length ?? 0) + (request.array?.values?.length ?? 0);
  return (brought?.files ?? []).reduce((sum, { bytes }) => sum + bytes, words * WORD_BYTES);
}

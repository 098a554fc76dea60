/**
 * `/tasks`: one page of all tasks, newest first. As in Mesos, unparsable query parameters are
 * ignored.
 */

import type { TaskSnapshot } from '#actors/master/model/task-snapshot.ts';
import { LazyMessage, type Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { toLegacyTask } from '#protocol/mesos/codec/legacy-format.ts';
import type { CallerContext } from '../core/context.ts';
import { Snapshot } from '../views/snapshot.ts';
import { taskView } from '../views/tasks.ts';
import type { Query } from './state.ts';

const DEFAULT_LIMIT = 100;
const TASKS_PER_STEP = 1024;

export function* tasks({ leadership, caller }: CallerContext, query: Query): Steps<LazyMessage> {
  const { framework_id, task_id } = query;
  const found: TaskSnapshot[] = [];
  let seen = 0;
  for (const entry of (yield* Snapshot.take(leadership.kernel, caller)).allFrameworks()) {
    if (framework_id !== undefined && entry.framework.id !== framework_id) continue;
    for (const task of entry.allTasks()) {
      if (seen++ % TASKS_PER_STEP === 0) yield;
      if (task_id === undefined || task.launch.info.task_id.value === task_id) found.push(task);
    }
  }
  const sorted = yield* oldestFirst(found);
  if (query.order !== 'asc') sorted.reverse();
  const offset = parseCount(query.offset) ?? 0;
  const page = sorted.slice(offset, offset + (parseCount(query.limit) ?? DEFAULT_LIMIT));
  return new LazyMessage({ tasks: page.values().map(taskView).map(toLegacyTask) });
}

/** Tools request all tasks with `limit=-1`. */
function parseCount(text = ''): number | undefined {
  if (!/^[+-]?\d+$/.test(text)) return undefined;
  return Number(text) < 0 ? Number.POSITIVE_INFINITY : Number(text);
}

/** Ties are broken by task id, so that pages do not overlap. */
function byAge({ launch: a }: TaskSnapshot, { launch: b }: TaskSnapshot): number {
  return a.stagedAtMs - b.stagedAtMs || (a.info.task_id.value < b.info.task_id.value ? -1 : 1);
}

/** Uses merge sort, because it can yield between steps. */
function* oldestFirst(all: TaskSnapshot[]): Steps<TaskSnapshot[]> {
  yield;
  if (all.length <= TASKS_PER_STEP) return all.sort(byAge);
  const left = yield* oldestFirst(all.slice(0, all.length >> 1));
  const right = yield* oldestFirst(all.slice(left.length));
  for (let [at, leftIndex] = [0, 0]; at < all.length; at++) {
    const [one, other] = [left[leftIndex], right[at - leftIndex]];
    all[at] = one && (!other || byAge(one, other) <= 0) ? left[leftIndex++]! : other!;
    if (at % TASKS_PER_STEP === 0) yield;
  }
  return all;
}

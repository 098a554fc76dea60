/** `/tasks`: a page of all tasks, the newest first. As in Mesos what cannot be read of the query is ignored. */
import { Long, type Steps } from '../../../../../protocol/mesos/codec/long-messages.ts';
import { oldTask } from '../../../../../protocol/mesos/old-forms.ts';
import type { ShownTask } from '../../../metrics/recent/shown-task.ts';
import type { AskedContext } from '../contract.ts';
import { Snapshot } from '../views/snapshot.ts';
import { taskView } from '../views/tasks.ts';
import type { Query } from './state.ts';

const USUAL_LIMIT = 100;
const TASKS_A_STEP = 1024;

export function* tasks({ term, caller }: AskedContext, query: Query): Steps<Long> {
  const { framework_id, task_id } = query;
  const found: ShownTask[] = [];
  let seen = 0;
  for (const shown of (yield* Snapshot.take(term.kernel, caller)).allFrameworks()) {
    if (framework_id !== undefined && shown.framework.id !== framework_id) continue;
    for (const task of shown.allTasks()) {
      if (seen++ % TASKS_A_STEP === 0) yield;
      if (task_id === undefined || task.launch.info.task_id.value === task_id) found.push(task);
    }
  }
  const sorted = yield* oldestFirst(found);
  if (query.order !== 'asc') sorted.reverse();
  const offset = countOf(query.offset) ?? 0;
  const page = sorted.slice(offset, offset + (countOf(query.limit) ?? USUAL_LIMIT));
  return new Long({ tasks: page.values().map(taskView).map(oldTask) });
}

/** `limit=-1` is how tools ask for all. */
function countOf(text = ''): number | undefined {
  if (!/^[+-]?\d+$/.test(text)) return undefined;
  return Number(text) < 0 ? Number.POSITIVE_INFINITY : Number(text);
}

/** Tasks of one moment keep their order too, so that pages do not overlap. */
function byAge({ launch: a }: ShownTask, { launch: b }: ShownTask): number {
  return a.stagedAtMs - b.stagedAtMs || (a.info.task_id.value < b.info.task_id.value ? -1 : 1);
}

/** A merge sort, since that can be interrupted. */
function* oldestFirst(all: ShownTask[]): Steps<ShownTask[]> {
  yield;
  if (all.length <= TASKS_A_STEP) return all.sort(byAge);
  const left = yield* oldestFirst(all.slice(0, all.length >> 1));
  const right = yield* oldestFirst(all.slice(left.length));
  for (let [at, ofLeft] = [0, 0]; at < all.length; at++) {
    const [one, other] = [left[ofLeft], right[at - ofLeft]];
    all[at] = one && (!other || byAge(one, other) <= 0) ? left[ofLeft++]! : other!;
    if (at % TASKS_A_STEP === 0) yield;
  }
  return all;
}

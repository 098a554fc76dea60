/** The fields of `task.list` that select by what only some callers may see of a task. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import type { MasterRequest } from '#protocol/nats/endpoints.ts';
import { hasLabels } from '#protocol/tasks/text/task-label.ts';
import { deriveTaskId } from '../model/identity.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import { mayControlTask, redactRequest } from './authorization.ts';

type Filter = MasterRequest<'task.list'>;

/** Replaces `idempotencyKey` by the number of its task. Throws NO_HISTORY. */
export function resolveKey(taskStore: TaskStore, filter: Filter, caller: Caller): Filter {
  const { idempotencyKey, owner = caller.name, numbers } = filter;
  if (idempotencyKey === undefined) return filter;
  const task = taskStore.findStrictly(deriveTaskId(idempotencyKey, owner));
  const isFound = task && mayControlTask(caller, task) && numbers?.includes(task.order) !== false;
  return { ...filter, numbers: isFound ? [task.order] : [] };
}

export function createLabelMatcher({ labels }: Filter, caller: Caller): (task: Task) => boolean {
  return (task) =>
    labels === undefined ||
    hasLabels(mayControlTask(caller, task) ? task.request : redactRequest(task.request), labels);
}

/** Lets a request name a task by its number. An id is never all digits, so the two cannot collide. */

import type { Handler } from '#actors/shared/scheduler/handlers.ts';
import type { TaskChanges, TaskRequest } from '#protocol/tasks/task-request.ts';
import type { TaskStore } from '../store/task-store.ts';

/** The fields of the requests `mz.task.*` that name tasks. */
interface References extends Partial<Pick<TaskRequest, 'dependsOn' | 'lease'>> {
  taskId?: string;
  taskIds?: string[];
  after?: string;
  /** In a submission, this is the definition of an array. */
  array?: string | object;
  open?: string[];
  changes?: TaskChanges;
}

/** Returns handlers that receive their requests with ids in place of numbers. */
export function acceptTaskNumbers<Handlers extends object>(
  taskStore: TaskStore,
  handlers: Handlers,
): Handlers {
  const resolve = (request: References) => resolveTaskNumbers(taskStore, request);
  const wrap = (handler: Handler<References, unknown>): typeof handler =>
    typeof handler === 'function'
      ? (request, caller) => handler(resolve(request), caller)
      : { ...handler, handle: (request, context) => handler.handle(resolve(request), context) };
  return Object.fromEntries(
    Object.entries(handlers).map(([name, handler]) => [name, wrap(handler)]),
  ) as Handlers;
}

export function resolveTaskNumbers<Request extends References>(
  taskStore: TaskStore,
  request: Request,
): Request {
  return replaceNumbers(request, (text) => resolveTaskId(taskStore, text)) as Request;
}

/**
 * Returns the id for `12`, or for `12_3`, element 3 of array 12. Returns an id, or an unknown
 * number, unchanged. Throws NO_HISTORY.
 */
export function resolveTaskId(taskStore: TaskStore, text: string): string {
  const [, number, element = ''] = /^([1-9]\d{0,14})(_\d+)?$/.exec(text) ?? [];
  const id = number && taskStore.findIdByNumber(Number(number));
  return id ? id + element : text;
}

/** Changes the request, which belongs to its handler, so that the audit log has the ids too. */
function replaceNumbers(request: References, toId: (text: string) => string): References {
  const { taskId, taskIds, after, array, open, dependsOn, lease, changes } = request;
  if (taskId !== undefined) request.taskId = toId(taskId);
  if (taskIds !== undefined) request.taskIds = taskIds.map(toId);
  if (after !== undefined) request.after = toId(after);
  if (typeof array === 'string') request.array = toId(array);
  if (open !== undefined) request.open = open.map(toId);
  if (lease?.taskId !== undefined) lease.taskId = toId(lease.taskId);
  if (dependsOn?.length)
    request.dependsOn = dependsOn.map((one) =>
      typeof one === 'string' ? toId(one) : { ...one, taskId: toId(one.taskId) },
    );
  if (changes !== undefined) replaceNumbers(changes, toId);
  return request;
}

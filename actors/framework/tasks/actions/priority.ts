/**
 * Who may change a task's priority. Operators and managers of its role may set any. The owner may
 * go up to 0, or up to the priority that a manager has last given the task.
 */

import { type Caller, requirePriority } from '#actors/shared/auth/caller.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskChanges } from '#protocol/tasks/task-request.ts';
import type { Task } from '../model/task.ts';
import { type ChangeDeps, changeTask } from './change.ts';
import { refuseForService } from './kill.ts';

type Prioritized = Pick<Task, 'id' | 'owner' | 'request' | 'heldBy' | 'priorityMax' | 'element'>;

/** Like `changeTask`, but also throws NOT_ALLOWED if the caller may not set the priority. */
export function changeTaskAs(deps: ChangeDeps, task: Task, changes: TaskChanges): Task {
  const { requeue, labels } = changes;
  if ((requeue ?? labels) !== undefined) refuseForService(task, 'changed in this way');
  if (changes.priority === undefined && changes.queue === undefined)
    return changeTask(deps, task, changes);
  const elements = [...(task.array?.live.values() ?? [])].filter(({ chart }) => !chart.isActive);
  const maxima = new Map(
    [task, ...elements].map((one) => [one, authorizePriority(deps.caller, one, changes)]),
  );
  changeTask(deps, task, changes);
  // `changeTask` marks these tasks as changed, and they are encoded after that, at the end of a turn.
  for (const [one, priorityMax] of maxima) one.priorityMax = priorityMax;
  return task;
}

/** Returns the task's `priorityMax` after the change. Throws NOT_ALLOWED. */
function authorizePriority(
  caller: Caller,
  task: Prioritized,
  changes: TaskChanges,
): number | undefined {
  const { id, request } = task;
  const { queue = request.queue, priority = request.priority } = changes;
  const isMoved = queue !== request.queue;
  // The owner could release the task in a role that they manage, and then move it back.
  if (isMoved && task.heldBy !== undefined && !caller.may('manage', request.queue))
    throw new MesozooError(
      'NOT_ALLOWED',
      `queue: task ${id} is held by ${task.heldBy}, and stays in the role "${request.queue}" until an operator or a manager releases it`,
    );
  const granted = getPriorityMax(task);
  // A raised priority applies only in the role whose manager has granted it.
  const priorityMax = isMoved ? Math.min(0, granted) : granted;
  if (priorityMax < 0 && priority > priorityMax && !caller.may('manage', request.queue))
    throw new MesozooError(
      'NOT_ALLOWED',
      `priority: task ${id} was lowered to ${priorityMax}, and only operators and managers of the role "${request.queue}" may raise it again`,
      { field: 'priority' },
    );
  if (isMoved || priority > request.priority)
    requirePriority(caller, queue, priority, Math.max(0, priorityMax));
  if (changes.priority !== undefined && caller.name !== task.owner) return priority;
  // Only a manager gets here with a priority above the maximum.
  if (priority > priorityMax) return Math.max(0, priority);
  return isMoved ? priorityMax : task.priorityMax;
}

/**
 * Returns the priority of a task's retry before `changes`, and its `priorityMax` after them. A
 * manager's lowering carries over, but a raised priority only if a manager retries the task. Throws
 * NOT_ALLOWED.
 */
export function inheritPriority(
  caller: Caller,
  task: Task,
  changes: TaskChanges,
): { readonly priority: number; readonly priorityMax: number | undefined } {
  const { id, owner, request } = task;
  const staysRaised = request.priority > 0 && caller.may('manage', request.queue);
  const priority = staysRaised ? request.priority : Math.min(0, request.priority);
  const priorityMax = staysRaised ? priority : Math.min(0, getPriorityMax(task)) || undefined;
  const retry = { id, owner, request: { ...request, priority }, priorityMax };
  return { priority, priorityMax: authorizePriority(caller, retry, changes) };
}

function getPriorityMax({ priorityMax, element }: Prioritized): number {
  return priorityMax ?? element?.array.priorityMax ?? 0;
}

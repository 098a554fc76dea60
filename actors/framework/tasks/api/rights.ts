/** Who may submit what, and what others see of a task (docs/decisions/0046). */

import { isRoot } from '../../../../protocol/auth/accounts.ts';
import { LOCAL_USER } from '../../../../protocol/auth/owners.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import type { AttemptView, TaskView } from '../../../../protocol/tasks/task-api.ts';
import {
  dependenciesOf,
  type TaskChanges,
  type TaskRequest,
} from '../../../../protocol/tasks/task-request.ts';
import { type Caller, demand, demandToManage, mayManage } from '../../../shared/auth/caller.ts';
import type { BundledDeps } from '../../../shared/scheduler/bundled.ts';
import type { TaskBook } from '../model/book.ts';
import { type Task, viewOf } from '../model/task.ts';

type Owned = Pick<Task, 'owner' | 'request'>;

/** Whether he may see what it runs and writes, and steer it. */
export function mayLookInto(caller: Caller, { owner, request }: Owned): boolean {
  return mayManage(caller, owner, request.queue);
}

/** The task, if he may. Throws NOT_ALLOWED. */
export function openTo(caller: Caller, task: Task): Task {
  if (caller.name !== task.owner)
    demandToManage(caller, task.owner, task.request.queue, `task ${task.id}`);
  return task;
}

/**
 * The task, if he may run commands in it, type into it and read its directory. That is done with its owner's account, so
 * to manage its role is not enough. Throws NOT_ALLOWED.
 */
export function enteredBy(caller: Caller, task: Task): Task {
  if (caller.name === task.owner || caller.may('operate')) return task;
  throw new MesozooError(
    'NOT_ALLOWED',
    `task ${task.id} belongs to ${task.owner}: only its owner and operators reach inside it and its directory`,
  );
}

/** By the rights that its owner has now, whoever asks for it: a schedule, or a manager who retries. Throws NOT_ALLOWED. */
export function checkSubmission(
  { callerOf, accountOf }: Pick<BundledDeps, 'callerOf' | 'accountOf'>,
  book: TaskBook,
  { owner, request }: Owned,
): void {
  if (owner === LOCAL_USER) return;
  const caller = callerOf(owner);
  demand(caller, 'submit', request.queue);
  const account = accountOf(owner)!;
  if ((request.user ?? account) !== account && !isRoot(account))
    throw new MesozooError(
      'NOT_ALLOWED',
      `user: the tasks of ${owner} run as the account ${account}, and only those of root as another: leave it out`,
    );
  // To wait for another's task tells no more than everybody sees, unless that one hands its files over.
  for (const { taskId } of dependenciesOf(request)) {
    const maker = book.find(taskId as TaskId);
    if (maker?.request.makes === undefined) continue;
    const what = `dependsOn: task ${taskId} would hand its files over, and`;
    demandToManage(caller, maker.owner, maker.request.queue, what);
  }
}

/** Into another queue only for who may submit there, or manages it. Throws NOT_ALLOWED. */
export function checkMove(caller: Caller, { queue }: TaskChanges = {}): void {
  if (queue !== undefined && !caller.may('manage', queue)) demand(caller, 'submit', queue);
}

/** Messages go too: they quote commands, paths and output. */
export function viewFor(caller: Caller, task: Task): TaskView {
  const view = viewOf(task);
  if (mayLookInto(caller, task)) return view;
  const { taskId, number, owner, name, state, submittedAtMs, endedAtMs } = view;
  const { reason, exitCode, signal, attempts, array, held } = view;
  return {
    taskId,
    number,
    owner,
    name,
    state,
    submittedAtMs,
    endedAtMs,
    reason,
    exitCode,
    signal,
    attempts,
    array,
    held,
    withheld: true,
    request: whatItHolds(view.request),
    attempt: view.attempt && withoutMessages(view.attempt),
    earlierAttempts: view.earlierAttempts?.map(withoutMessages),
    history: view.history.map(({ message, ...entry }) => entry),
  };
}

/** When and where, and nothing of what runs. A field that is new in requests is withheld until it is named here. */
export function whatItHolds(request: TaskRequest): TaskRequest {
  const { name, queue, priority, resources, constraints, placement, exclusive, gang } = request;
  const { dependsOn, beginAtMs, deadlineAtMs, held, singleton, retry, requeue } = request;
  const { timeoutSeconds, killGraceSeconds, volumes, array } = request;
  return {
    name,
    queue,
    priority,
    resources,
    constraints,
    placement,
    exclusive,
    gang,
    dependsOn,
    beginAtMs,
    deadlineAtMs,
    held,
    singleton,
    retry,
    requeue,
    timeoutSeconds,
    killGraceSeconds,
    volumes: volumes?.map((volume) => ({ name: volume.name })),
    array: array && { indices: array.indices ?? `1-${array.values!.length}`, atOnce: array.atOnce },
    env: {},
  };
}

function withoutMessages({ checkMessage, parts, ...attempt }: AttemptView): AttemptView {
  return { ...attempt, parts: parts?.map(({ checkMessage: _, ...part }) => part) };
}

/** Changes the request of a waiting task, or the name, labels and times of a running one. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { type Caller, requirePermission } from '#actors/shared/auth/caller.ts';
import { requireWithinLongest } from '#protocol/cluster/role-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { isSender } from '#protocol/tasks/notification-senders.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import {
  normalizeDependencies,
  type TaskChanges,
  type TaskRequest,
} from '#protocol/tasks/task-request.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import { toMemoryChange } from '../model/default-memory.ts';
import {
  applyChanges,
  getElementDependencies,
  listElementWise,
  recordChanges,
  validateChanges,
  validateTimes,
} from '../model/request.ts';
import type { Task } from '../model/task.ts';
import { validateAcyclic, validateDependencies } from '../store/dependencies.ts';
import type { TaskStore } from '../store/task-store.ts';
import { type Admission, createFixedSenderError } from '../submit/admission.ts';

export interface ChangeDeps extends Pick<BundledDeps, 'getTimeLimits' | 'getDefaultMemory'> {
  readonly admission: Admission;
  readonly clock: Clock;
  readonly lifecycle: TaskLifecycle;
  readonly taskStore: TaskStore;
  readonly caller: Caller;
}

const RUNNING_FIELDS = ['name', 'labels', 'requeue', 'deadlineAtMs', 'timeoutSeconds'];
/** All changes of a task other than its labels, as JSON. */
const CHANGES_BYTES_MAX = 96 * 1024;

/**
 * For an array, changes its waiting elements, and of its running ones what the caller may change.
 * Throws TASK_ENDED, NOT_ALLOWED, BAD_REQUEST, PAYLOAD_TOO_LARGE, NO_DEPENDENCY or DEPENDENCY_CYCLE
 * before changing anything.
 */
export function changeTask(deps: ChangeDeps, task: Task, requested: TaskChanges): Task {
  const { lifecycle, caller } = deps;
  const { array } = task;
  validate(deps, task, requested);
  const changes = applyTimeLimits(deps, task, requested);
  const apply = (one: Task, some: TaskChanges) => lifecycle.change(one, recordChanges(one, some));
  const getMemoryChange = ({ request }: Task) =>
    changes.queue !== undefined &&
    findServiceName(request) === undefined &&
    toMemoryChange(request, deps.getDefaultMemory(changes.queue));
  const { atOnce, maxFails, ...common } = changes;
  const running = Object.fromEntries(
    Object.entries(changes).filter(([field]) => RUNNING_FIELDS.includes(field)),
  );
  const changeElement = (element: Task) => {
    const { chart, request } = element;
    if (!chart.isActive) {
      const dependsOn = getElementDependencies(
        task.request,
        array!.elements.at(element.element!.position),
      );
      apply(element, {
        ...common,
        ...getMemoryChange(element),
        ...(changes.dependsOn && { dependsOn }),
      });
      return;
    }
    // A running element stays in its role and keeps its memory, and only a manager may raise its
    // time limit. A new leader derives an element's request from the array's, and would apply these
    // changes after all. So we record the old values as the element's own changes.
    const { queue, timeoutSeconds } = request;
    const staysBehind = (changes.queue ?? queue) !== queue;
    const keepsLimit =
      raisesLimit(request, changes) && (staysBehind || !caller.may('manage', queue));
    const own = {
      ...running,
      ...(staysBehind && { queue }),
      ...(keepsLimit && { timeoutSeconds }),
      ...toMemoryChange(task.request, request.memMiBPerCpu),
    };
    if (Object.keys(own).length > 0) apply(element, own);
  };
  // Elements that the change itself creates have the new request already.
  const before = new Set(array?.live.values());
  apply(task, { ...changes, ...getMemoryChange(task) });
  if (array !== undefined)
    lifecycle.arrays.forEachElement(
      task,
      (element) => before.has(element) && changeElement(element),
    );
  return task;
}

function validate(
  { admission, clock, taskStore, caller }: ChangeDeps,
  task: Task,
  changes: TaskChanges,
): void {
  const { id, chart, array, request } = task;
  if (chart.isFinal) throw new MesozooError('TASK_ENDED', `task ${id} has ended as ${chart.state}`);
  // A sender is the task that the cluster itself submits to deliver a notification.
  if (isSender(request)) throw createFixedSenderError(request);
  validateChanges(id, request, changes);
  const next = applyChanges(request, changes);
  const fixed = ['dependsOn', 'dependsOnAny', 'beginAtMs', 'timeoutSeconds'].find(
    (name) => name in changes,
  );
  if (task.run !== undefined && fixed !== undefined && task.attempts > 0)
    throw new MesozooError('BAD_REQUEST', `${fixed}: the run (task ${id}) has already begun`);
  if (array === undefined && chart.isActive) {
    const field = Object.keys(changes).find((each) => !RUNNING_FIELDS.includes(each));
    if (field !== undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `${field}: task ${id} is already running: only its ${RUNNING_FIELDS.join(', ')} can be changed`,
      );
    if (task.call !== undefined && changes.timeoutSeconds !== undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `timeoutSeconds: call ${id} is already running with its limit: requeue it, and change it while it is held`,
      );
    // The scheduler may have started the task only because its limit ends before another task needs
    // the resources. A longer limit would delay that task, so only a manager may set one.
    if (raisesLimit(request, changes)) requirePermission(caller, 'manage', request.queue);
  }
  // A task stays in a role that has been closed to the caller, but it must not grow there.
  const mayGrow =
    (changes.resources ?? changes.atOnce) !== undefined || raisesLimit(request, changes);
  if (mayGrow || changes.queue !== undefined) {
    // A waiting element may have a role of its own, and grows with its array.
    const waiting = [...(array?.live.values() ?? [])].filter((one) => !one.chart.isActive);
    const roles = [task, ...waiting].map((one) => changes.queue ?? one.request.queue);
    for (const queue of new Set(roles))
      admission.admit('change', { owner: task.owner, request: { ...next, queue } }, caller);
  }
  validateTimes(next, clock.wallMs());
  if (
    Buffer.byteLength(JSON.stringify({ ...task.changed?.changes.labels, ...changes.labels })) >
    limits.taskRequestBytes
  )
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `labels: the changed labels of task ${id} are too large: shorten some`,
    );
  // The changes accumulate in the task's state, which may be written in one multi with its request.
  const others = { ...task.changed?.changes, ...changes, labels: undefined };
  if (Buffer.byteLength(JSON.stringify(others)) > CHANGES_BYTES_MAX)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the changes of task ${id} would be stored in more than ${CHANGES_BYTES_MAX} bytes: submit a new task instead`,
    );
  if ((changes.dependsOn ?? changes.dependsOnAny) !== undefined)
    validateNewDependencies(taskStore, task, next);
}

/** Adds the limit of a role into which a task without one moves. Throws BAD_REQUEST. */
function applyTimeLimits(deps: ChangeDeps, task: Task, changes: TaskChanges): TaskChanges {
  if (changes.queue === undefined && changes.timeoutSeconds === undefined) return changes;
  // An element may have a role or a limit of its own.
  const affected = [task, ...(task.array?.live.values() ?? [])];
  let defaultSeconds: number | undefined;
  for (const { chart, request } of affected) {
    const { queue = request.queue, timeoutSeconds: written = request.timeoutSeconds } = changes;
    if (chart.isActive && queue === request.queue && !raisesLimit(request, changes)) continue;
    const timeLimits = deps.getTimeLimits(queue);
    // `null` removes the task's limit. `undefined` means that it has none, and is given none.
    requireWithinLongest(timeLimits, written === null ? Infinity : written, 'timeoutSeconds');
    if (written === undefined) defaultSeconds = timeLimits.defaultSeconds;
  }
  if (defaultSeconds === undefined) return changes;
  // The default must neither end running work or a service, nor replace a written limit.
  const needsOwnLimit = ({ chart, request }: Task) =>
    chart.isActive || (request.timeoutSeconds ?? findServiceName(request)) !== undefined;
  if (affected.some(needsOwnLimit))
    throw new MesozooError(
      'BAD_REQUEST',
      `queue: tasks in the role "${changes.queue}" have a time limit: give task ${task.id} one in the same change`,
    );
  return { ...changes, timeoutSeconds: defaultSeconds };
}

function validateNewDependencies(taskStore: TaskStore, task: Task, request: TaskRequest): void {
  if (task.chart.isActive)
    throw new MesozooError(
      'BAD_REQUEST',
      `dependsOn: the array ${task.id} has started: change its waiting elements instead`,
    );
  if (listElementWise(request).length > limits.arrayDependencies)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      'dependsOn: too many are element-wise: depend on whole arrays instead',
    );
  validateDependencies(taskStore, request);
  taskStore.liveLimit.requireRoomForDependencies(
    task.owner,
    request.dependsOn,
    task.request.dependsOn,
  );
  validateAcyclic(taskStore, task, request);
  for (const { taskId } of normalizeDependencies(request)) {
    const producer = taskStore.find(taskId as TaskId)!;
    if (producer.request.artifacts !== undefined && producer.owner !== task.owner)
      throw new MesozooError(
        'NOT_ALLOWED',
        `dependsOn: task ${taskId} of ${producer.owner} would pass on its artifacts: submit a new task instead`,
      );
  }
}

function raisesLimit(
  { timeoutSeconds: before }: TaskRequest,
  { timeoutSeconds }: TaskChanges,
): boolean {
  return before !== undefined && (timeoutSeconds === null || (timeoutSeconds ?? 0) > before);
}

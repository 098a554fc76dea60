/**
 * Runs an ended task again under its id, as `scontrol requeue` does. Unlike a retry, this continues
 * the task's attempts and history. Tasks that its end has already released or failed are not
 * affected.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import type { Archiver } from '../history/archiver.ts';
import { recordChanges, validateTimes } from '../model/request.ts';
import { isStep } from '../model/run-keys.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';
import {
  requireArrayDependencies,
  requireKnownDependencies,
  resolveForRerun,
} from '../store/dependencies.ts';
import { recordDefaults } from '../submit/admission.ts';
import type { ChangeDeps } from './change.ts';
import { refuseForService } from './kill.ts';
import { prepareRerun, type RetryDeps, refuseIfCompacted } from './retry.ts';

export interface ReopenDeps
  extends Pick<ChangeDeps, 'admission' | 'caller' | 'clock' | 'lifecycle'>,
    Pick<RetryDeps, 'taskStore' | 'client' | 'leases' | 'refuse'> {
  readonly archiver: Pick<Archiver, 'exclude'>;
}

/**
 * Calls `done` once the task is waiting again. Fails with TASK_ENDED, LEASE_ENDED, BAD_REQUEST
 * or TOO_MANY_REQUESTS, and as `Admission.admit` and `requireKnownDependencies`.
 */
export function reopenTask(deps: ReopenDeps, task: Task, done: () => void): void {
  refuseForService(task, 'requeued');
  refuseIfCompacted(task, 'be requeued');
  validateReopening(deps, task);
  prepareRerun(deps, [task], (payloads) => {
    // The task may have been reopened or archived while its payload was read.
    if (task.chart.isFinal) {
      const readyAtMs = validateReopening(deps, task) ?? 0;
      deps.leases.requireLive(getSubmittedTask(task));
      recordDefaults(task, deps.admission.admit('reopen', task, deps.caller));
      getSubmittedTask(task).payload = payloads.get(task);
      deps.archiver.exclude(task);
      dropLostAlternatives(deps, task);
      // A reopened array does not evaluate its dependencies again, and so not their delays either.
      const array = task.element?.array;
      if (array !== undefined && readyAtMs > (array.request.beginAtMs ?? 0))
        array.request = recordChanges(array, { beginAtMs: readyAtMs });
      if (task.element === undefined) deps.lifecycle.reopen(task);
      else deps.lifecycle.arrays.reopenElement(task);
    }
    done();
  });
}

/** The alternative that let the task run may have left the history, and the others may have failed. */
function dropLostAlternatives({ taskStore }: ReopenDeps, task: Task): void {
  if (!task.request.dependsOnAny) return;
  const dependsOn = resolveForRerun(taskStore, task).map(({ dependency }) => dependency);
  if (dependsOn.length < task.request.dependsOn.length)
    task.request = recordChanges(task, { dependsOn });
}

/** Returns what `requireArrayDependencies` does, if the array is to be reopened too. */
function validateReopening({ taskStore, clock }: ReopenDeps, task: Task): number | undefined {
  const { id, request, chart, element } = task;
  if (task.array !== undefined)
    throw new MesozooError('BAD_REQUEST', `task ${id} is an array: specify one of its elements`);
  const createError = (reason: string) =>
    new MesozooError(
      'TASK_ENDED',
      `task ${id} has ended as ${chart.state}, and ${reason}: use retry to run it as a new task`,
    );
  if (request.requeue === false) throw createError('was submitted with --no-requeue');
  if (task.run !== undefined || isStep(task)) throw createError('is part of a workflow');
  if (taskStore.get(id) !== task) throw createError('has been archived');
  if (element?.array.chart.state === 'TASK_KILLING') throw createError('its array is being killed');
  requireKnownDependencies(taskStore, task);
  validateTimes(request, clock.wallMs());
  // Otherwise a user could end a whole share of tasks, submit another, and reopen the first.
  taskStore.liveLimit.requireRoom(task.owner);
  taskStore.liveLimit.requireRoomForDependencies(task.owner, request.dependsOn);
  if (!element?.array.chart.isFinal) return undefined;
  return requireArrayDependencies(taskStore, task, clock.wallMs());
}

/** Derives and validates task requests: after a change, and for the elements of an array. */

import { MesozooError } from '#protocol/core/errors.ts';
import { substituteInShellCommand, substituteValue } from '#protocol/tasks/arrays/array-values.ts';
import { type Indices, parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { validateLimits } from '#protocol/tasks/spec/task-limits.ts';
import {
  type Dependency,
  SAME_ELEMENT,
  type TaskChanges,
  type TaskRequest,
} from '#protocol/tasks/task-request.ts';
import { changeResources, type RecordedChanges } from './default-memory.ts';
import type { Task } from './task.ts';

export function applyChanges(request: TaskRequest, changes: RecordedChanges): TaskRequest {
  const { resources, atOnce, maxFails, ...fields } = changes;
  return {
    ...request,
    ...Object.fromEntries(
      Object.entries(fields).map(([name, value]) => [name, value ?? undefined]),
    ),
    ...changeResources(request, changes),
    ...(fields.labels && { labels: { ...request.labels, ...fields.labels } }),
    ...(request.array && {
      array: {
        ...request.array,
        ...(atOnce !== undefined && { atOnce }),
        ...(maxFails !== undefined && { maxFails: maxFails ?? undefined }),
      },
    }),
  };
}

/** Adds the changes to those that are stored with the task, and returns its new request. */
export function recordChanges(task: Task, changes: RecordedChanges): TaskRequest {
  const { from = task.request, changes: before } = task.changed ?? {};
  const resources = { ...before?.resources, ...changes.resources };
  const labels = changes.labels && { labels: { ...before?.labels, ...changes.labels } };
  task.changed = { from, changes: { ...before, ...changes, resources, ...labels } };
  return applyChanges(task.request, changes);
}

/** Throws BAD_REQUEST if the changes do not suit the request of the task `id`. */
export function validateChanges(id: string, request: TaskRequest, changes: TaskChanges): void {
  for (const field of ['atOnce', 'maxFails'] as const)
    if (request.array === undefined && changes[field] !== undefined)
      throw new MesozooError('BAD_REQUEST', `${field}: task ${id} is not an array`);
  const workerField = (['queue', 'resources', 'constraints', 'singleton'] as const).find(
    (field) => changes[field] !== undefined,
  );
  if (request.function !== undefined && workerField !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `${workerField}: task ${id} is a call, which runs with the settings of its worker's service`,
    );
  if (request.revocable && changes.requeue === false)
    throw new MesozooError(
      'BAD_REQUEST',
      `requeue: task ${id} is revocable, so it must be able to run again`,
    );
  const error = validateLimits(changes.resources ?? {}, request.limits);
  if (error !== undefined) throw new MesozooError('BAD_REQUEST', `resources: ${error}`);
}

/**
 * Throws BAD_REQUEST if the deadline is not later than both the current time and the begin time.
 */
export function validateTimes({ beginAtMs = 0, deadlineAtMs }: TaskRequest, nowMs: number): void {
  if (deadlineAtMs === undefined || deadlineAtMs > Math.max(beginAtMs, nowMs)) return;
  const violation = deadlineAtMs <= nowMs ? 'has passed' : 'is not after the begin time';
  throw new MesozooError(
    'BAD_REQUEST',
    `deadlineAtMs: the deadline ${violation}; choose a later one`,
  );
}

/** Builds an element's request from its array's request, with the element's index and value. */
export function buildElementRequest(
  { id, request, array: progress }: Task,
  position: number,
): TaskRequest {
  const { array, idempotencyKey, held, ...common } = request;
  const index = progress!.elements.at(position);
  const value = array!.values?.[position];
  const fill = (word: string) => (value === undefined ? word : substituteValue(word, value));
  const shell =
    value === undefined || common.command === undefined
      ? undefined
      : substituteInShellCommand(common.command, value);
  return {
    ...common,
    dependsOn: getElementDependencies(request, index),
    ...(common.argv !== undefined && { argv: common.argv.map(fill) }),
    ...(shell && { command: shell.command }),
    env: {
      ...common.env,
      ...shell?.env,
      MESOZOO_ARRAY_ID: id,
      MESOZOO_INDEX: String(index),
      ...(value !== undefined && { MESOZOO_VALUE: value }),
    },
  };
}

/**
 * Returns the element-wise dependencies of one element. The array itself has waited for all other
 * dependencies.
 */
export function getElementDependencies(request: TaskRequest, index: number): Dependency[] {
  return listElementWise(request).flatMap(({ dependency, only }) =>
    only && only.positionOf(index) === undefined
      ? []
      : [{ ...dependency, elements: String(index) }],
  );
}

type ElementWise = readonly { dependency: Dependency; only: Indices | undefined }[];
/** A list of indices may be long, and each element needs it. */
const elementWise = new WeakMap<TaskRequest['dependsOn'], ElementWise>();

/** Returns an array's element-wise dependencies, with the indices that each is restricted to. */
export function listElementWise({ dependsOn }: TaskRequest): ElementWise {
  if (dependsOn.length === 0) return [];
  const all =
    elementWise.get(dependsOn) ??
    dependsOn.flatMap((one) => {
      if (typeof one === 'string' || one.elements !== SAME_ELEMENT) return [];
      const { only, ...dependency } = one;
      return [{ dependency, only: only === undefined ? undefined : parseIndices(only) }];
    });
  elementWise.set(dependsOn, all);
  return all;
}

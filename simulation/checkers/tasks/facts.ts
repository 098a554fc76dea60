/**
 * What the checkers of tasks compare: the users' calls, the committed records, and the processes
 * that really ran. The functions here restate the guides, and use none of the master's logic.
 */
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { type Dependency, normalizeDependencies } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { VirtualProcess } from '../../processes/processes.ts';
import type { TaskRecords } from '../../records/task-records.ts';
import type { AgentContact } from './agent-contact.ts';
import type { StoredTask } from './stored-task.ts';

export interface TaskFacts {
  readonly records: TaskRecords;
  readonly tasks: ReadonlyMap<string, StoredTask>;
  /** By attempt id. */
  readonly processes: ReadonlyMap<string, VirtualProcess>;
  readonly agents: AgentContact;
  /** The attempts whose success a master has acknowledged. */
  readonly successes: ReadonlySet<string>;
  /** No other workload changes the policy, or drains or shuts down agents. */
  readonly isAlone: boolean;
  /** The initial scheduling policy. */
  readonly policy: string;
  readonly nowMs: () => number;
  /** The wall time of the master whose clock is furthest ahead. */
  readonly latestWallMs: () => number;
  /** That of the master whose clock is furthest behind. */
  readonly earliestWallMs: () => number;
}

/** Returns all values that a setting of the task may have had: the submitted one and each change. */
export function listValues(
  { records }: TaskFacts,
  { id, request }: StoredTask,
  field: 'timeoutSeconds' | 'deadlineAtMs' | 'atOnce' | 'maxFails',
): number[] {
  const submitted = { ...request, ...request.array }[field] ?? Number.POSITIVE_INFINITY;
  const changed = records
    .listCalls(id, 'task.change')
    .flatMap(({ body }) => body.changes![field] ?? []);
  return [submitted, ...changed];
}

export function listIndices({ request }: StoredTask): string[] {
  return [...parseIndices(request.array!.indices!)!].map(String);
}

/** Whether the guides give a reason to kill the task by now. */
export function mayBeKilled(facts: TaskFacts, task: StoredTask): boolean {
  const { array } = task;
  return (
    facts.records.listCalls(task.id, 'task.kill').length > 0 ||
    Math.min(...listValues(facts, task, 'deadlineAtMs')) <= facts.latestWallMs() ||
    mayHaveLostLease(facts, task) ||
    (array !== undefined && (mayExceedMaxFails(facts, array) || mayFailDependencies(facts, array)))
  );
}

export function mayExceedMaxFails(facts: TaskFacts, array: StoredTask): boolean {
  const failed = array.elements.filter(({ attempts }) =>
    attempts.some(
      ({ outcome }) =>
        outcome !== undefined &&
        isFinal(outcome.state) &&
        outcome.state !== 'TASK_FINISHED' &&
        outcome.reason !== 'REASON_TASK_KILLED',
    ),
  );
  return failed.length > Math.min(...listValues(facts, array, 'maxFails'));
}

function mayHaveLostLease(facts: TaskFacts, { request: { lease } }: StoredTask): boolean {
  if (lease === undefined) return false;
  if (lease.session !== undefined)
    return facts.nowMs() >= facts.records.sessionEndsMs.get(lease.session)!;
  const holder = facts.tasks.get(lease.taskId!)!;
  return (
    holder.hasEnded ||
    facts.records.mayBeReopened(holder.id) ||
    holder.attempts.some(({ outcome }) => outcome !== undefined)
  );
}

export function mayMeetDependencies(facts: TaskFacts, task: StoredTask): boolean {
  const dependencies = listDependencies(task);
  const mayBeMet = (dependency: Dependency) => mayHaveVerdict(facts, dependency, 'met');
  return task.request.dependsOnAny ? dependencies.some(mayBeMet) : dependencies.every(mayBeMet);
}

/** `index` selects an element of an array, which need not have become a task. */
export function mayFailDependencies(facts: TaskFacts, task: StoredTask, index?: string): boolean {
  const dependencies = listDependencies(task, index);
  const mayFail = (dependency: Dependency) => mayHaveVerdict(facts, dependency, 'failed');
  return task.request.dependsOnAny ? dependencies.every(mayFail) : dependencies.some(mayFail);
}

function listDependencies(task: StoredTask, index = task.index): Dependency[] {
  const dependsOn = (task.array ?? task).changes.dependsOn ?? task.request.dependsOn;
  return normalizeDependencies({ dependsOn }).flatMap((dependency) => {
    if (dependency.elements !== 'same') return dependency;
    const applies =
      index !== undefined &&
      parseIndices(dependency.only ?? index)!.positionOf(Number(index)) !== undefined;
    return applies ? { ...dependency, elements: index } : [];
  });
}

function mayHaveVerdict(
  facts: TaskFacts,
  { taskId, when, elements }: Dependency,
  verdict: 'met' | 'failed',
): boolean {
  // One commit may both end and reopen a task, so its end need not have been stored.
  if (facts.records.mayBeReopened(taskId)) return true;
  const on = facts.tasks.get(taskId);
  if (on === undefined) return false;
  // An array counts as started once all its elements are cancelled, which can precede its end.
  const ranges =
    elements ?? (when === 'started' && !on.hasEnded ? on.request.array?.indices : undefined);
  const indices = ranges === undefined ? undefined : [...parseIndices(ranges)!];
  const awaited =
    on.isArray && indices ? indices.map((index) => facts.tasks.get(`${taskId}_${index}`)) : [on];
  // An element that is cancelled before its turn never becomes a task.
  const haveEnded = awaited.every(
    (task, at) => task?.hasEnded ?? mayBeCancelled(facts, on, String(indices![at])),
  );
  if (when === 'started')
    return (
      verdict === 'met' &&
      (haveEnded || [on, ...on.elements].some(({ attempts }) => attempts.length > 0))
    );
  const haveFinished = awaited.every((task) => task?.node.state === 'TASK_FINISHED');
  const isMet = when === 'ended' || haveFinished === (when === 'finished');
  return haveEnded && isMet === (verdict === 'met');
}

/** Whether the guides give a reason to skip this element of the array. */
export function mayBeCancelled(facts: TaskFacts, array: StoredTask, index: string): boolean {
  return (
    facts.records.listCalls(`${array.id}_${index}`, 'task.kill').length > 0 ||
    mayBeKilled(facts, array) ||
    mayExceedMaxFails(facts, array) ||
    mayFailDependencies(facts, array, index)
  );
}

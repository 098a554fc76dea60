/**
 * Lists tasks as Slurm jobs: by number, with arrays expanded into elements, of which the pending
 * ones share a row.
 */

import { isDeepStrictEqual } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { getArrayIndices, IndexSet, parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import { findServiceName, formatSparedServices } from '#protocol/tasks/service-tasks.ts';
import { isFinal, taskStates } from '#protocol/tasks/task-states.ts';
import type { TaskField, TaskView } from '#protocol/tasks/task-views.ts';
import {
  isArrayTask,
  listProjectedPages,
  listTaskBatches,
  listTasks,
  type TaskFilter,
} from '../tasks/lookup.ts';
import { withoutCalls } from '../tasks/without-calls.ts';
import { failUsage, JobLookupError, requestTask, type SlurmContext } from './command.ts';
import { JOB_FIELDS, Job, type JobTask, type JobWith, toJobState } from './job.ts';

/** With this filter, the master does not read its history. */
export const LIVE = { states: taskStates.filter((state) => !isFinal(state)) };

export interface JobId {
  readonly number: number;
  /** Array elements, such as `3` or `1-5,7`. */
  readonly elements?: string | undefined;
}

/** Parses `12`, `12_3` or `12_[1-5]`. Throws BAD_ARGUMENT. */
export function parseJobId(text: string): JobId {
  const [, number, one, elements = one] =
    /^([1-9]\d{0,14})(?:_(?:\*|([\d-]+)|\[([^%]+)(?:%\d+)?\]))?$/.exec(text) ?? [];
  if (number === undefined || (elements !== undefined && parseIndices(elements) === undefined))
    failUsage(`Invalid job id "${text}": expected 12, 12_3 or 12_[1-5]`);
  return { number: Number(number), elements };
}

/** Splits at commas outside of brackets. */
export function parseJobIds(words: readonly string[]): JobId[] {
  return (words.join().match(/(?:\[[^\]]*\]|[^,\s])+/g) ?? []).map(parseJobId);
}

/**
 * Converts a job name, which can be any text, to a valid task name. The original is stored in a
 * label.
 */
export function toTaskName(jobName: string): string {
  return (
    jobName
      .replace(/[^\w.-]+/g, '-')
      .replace(/^[_.-]+/, '')
      .slice(0, 63) || 'job'
  );
}

export async function findTasksByNumber(
  call: SlurmContext,
  ids: readonly JobId[],
): Promise<Map<number, TaskView>> {
  const remaining = [...new Set(ids.map(({ number }) => number))].sort((a, b) => a - b);
  const tasks = new Map<number, TaskView>();
  while (remaining.length > 0)
    for (const task of await listSorted(call, {
      numbers: remaining.splice(0, limits.numbersPerList),
    }))
      tasks.set(task.number, task);
  return tasks;
}

/**
 * Call this before you say that a job does not exist, and then look again: the request waits for a
 * new leader that is fetching the history. Throws JobLookupError if the job may be in a part that the
 * leader lacks, in the words after which tools try again.
 */
export async function requireHistory(call: SlurmContext, id: JobId): Promise<void> {
  const element = id.elements === undefined ? '' : `_${parseIndices(id.elements)!.at(0)}`;
  await requestTask(call, 'task.get', { taskId: `${id.number}${element}` }).catch((error) => {
    const code = error instanceof MesozooError && error.code;
    if (code === 'UNAVAILABLE' || code === 'NO_HISTORY')
      throw new JobLookupError(`Unable to contact slurm controller: ${error.message}`);
    if (code !== 'NO_TASK') throw error;
  });
}

/** Like `resolveListedIds`, but an id without a task is invalid. Throws as `requireHistory`. */
export async function resolveJobIds(call: SlurmContext, given: readonly JobId[]) {
  const resolved = await resolveListedIds(call, given);
  const unknown = resolved.ids.find(({ number }) => !resolved.tasks.has(number));
  if (unknown === undefined) return resolved;
  await requireHistory(call, unknown);
  return resolveListedIds(call, given);
}

/**
 * Returns the jobs' tasks by number, and the ids with each element's own number replaced by its
 * array and index. An id without a task is unknown, or in a missing part of the history.
 */
export async function resolveListedIds(
  call: SlurmContext,
  given: readonly JobId[],
): Promise<{ ids: JobId[]; tasks: Map<number, TaskView> }> {
  const tasks = await findTasksByNumber(call, given);
  const unknown = given.filter(({ number, elements }) => !tasks.has(number) && !elements);
  const resolved = new Map<JobId, JobId>();
  let below: TaskView | undefined;
  // The elements of an array from sbatch have the numbers that follow the array's own, and no task
  // is listed under those. So an unknown number may belong to the nearest task below it. We go in
  // descending order, so that one request serves all elements of an array.
  for (const id of unknown.sort((a, b) => b.number - a.number)) {
    if (below === undefined || below.number > id.number)
      [below] = (
        await requestTask(call, 'task.list', { order: 'newest', fromNumber: id.number, limit: 1 })
      ).tasks;
    // No task has a number this low, so the remaining ids are unknown too.
    if (below === undefined) break;
    const { number, request, array } = below;
    const position = id.number - number - 1;
    if (!request.array?.numbered || position < 0 || position >= array!.elements) continue;
    tasks.set(number, below);
    resolved.set(id, { number, elements: String(getArrayIndices(request.array).at(position)) });
  }
  return { ids: given.map((id) => resolved.get(id) ?? id), tasks };
}

export interface JobQuery {
  readonly ids?: readonly JobId[] | undefined;
  readonly names?: readonly string[] | undefined;
  /** Also include jobs that ended since this time. */
  readonly sinceMs?: number | undefined;
  /** Give each element its own row, even if it is pending. */
  readonly expandsArrays?: boolean;
}

/** Returns the jobs sorted by number, then by array index. */
export function findJobs(call: SlurmContext, query: JobQuery): Promise<Job[]> {
  return collectJobs(call, query, (filter) => listSorted(call, filter));
}

/** Like `findJobs`, but if there are none, the ids are invalid. Throws as `requireHistory`. */
export async function findJobsStrictly(call: SlurmContext, query: JobQuery): Promise<Job[]> {
  const jobs = await findJobs(call, query);
  if (jobs.length > 0 || query.ids === undefined) return jobs;
  for (const id of (await resolveJobIds(call, query.ids)).ids)
    if (id.elements !== undefined) await requireHistory(call, id);
  return findJobs(call, query);
}

/** Like `findJobs`, but the tasks may have only `JOB_FIELDS` and `fields`. */
export function findProjectedJobs(
  call: SlurmContext,
  query: JobQuery,
  fields: readonly TaskField[],
): Promise<JobWith[]> {
  return collectJobs(call, query, async (filter) => {
    const all = [...JOB_FIELDS, ...fields];
    const tasks: JobTask[] = [];
    for await (const page of listProjectedPages(withoutCalls(await call.connect()), filter, all))
      tasks.push(...page.tasks);
    return tasks.sort((a, b) => a.number - b.number);
  });
}

/** Like `findJobs`, in at least one batch. With `hints`, the master may leave out other jobs. */
export async function* findJobBatches(
  call: SlurmContext,
  query: JobQuery,
  hints: Pick<TaskFilter, 'owners' | 'untilMs'>,
): AsyncGenerator<Job[]> {
  if (query.ids !== undefined) return yield await findJobs(call, query);
  const filter = { ...toTaskFilter(query), ...hints };
  for await (const { tasks } of listTaskBatches(withoutCalls(await call.connect()), filter))
    yield await collectJobs(call, query, async () => tasks);
}

function toTaskFilter({ names, sinceMs }: JobQuery): TaskFilter {
  const period = sinceMs === undefined ? LIVE : { sinceMs };
  return { ...period, ...(names?.length === 1 && { name: toTaskName(names[0]!) }) };
}

async function collectJobs<Task extends JobTask>(
  call: SlurmContext,
  query: JobQuery,
  list: (filter: TaskFilter) => Promise<Task[]>,
): Promise<Job<Task | TaskView>[]> {
  const { names, sinceMs } = query;
  const { ids, tasks: named } = (query.ids && (await resolveListedIds(call, query.ids))) ?? {};
  const tasks: (Task | TaskView)[] = named
    ? [...named.values()].sort((a, b) => a.number - b.number)
    : await list(toTaskFilter(query));
  const idsByNumber = Map.groupBy(ids ?? [], ({ number }) => number);
  const jobs: Job<Task | TaskView>[] = [];
  for (const task of tasks) {
    const job = new Job(task);
    if (names?.includes(job.name) === false) continue;
    const ranges = idsByNumber
      .get(task.number)
      ?.map(({ elements }) => elements && parseIndices(elements));
    const isSelected = (index: number) =>
      ranges?.some((some) => !some || some.positionOf(index) !== undefined) ?? true;
    if (isArrayTask(task)) {
      const elements = await listSorted(call, {
        array: task.taskId,
        ...(sinceMs === undefined && LIVE),
      });
      const evicted = sinceMs === undefined ? 0 : countEvicted(task, elements);
      if (evicted > 0)
        call.report(
          `warning: the history no longer has ${evicted} of the elements of job ${task.number}, so the state of those without a row is unknown`,
        );
      // An element without a record looks like one that was cancelled before its creation.
      for (const row of expandArray(task, elements, isSelected, query.expandsArrays === true))
        if (evicted === 0 || row.task !== task || !row.hasEnded) jobs.push(row);
    } else if (ranges?.includes(undefined) !== false) jobs.push(job);
  }
  // A row of elements that were cancelled before their creation has the end of its array, and so
  // none while that array runs. Such a row counts as recent.
  return jobs.filter(
    ({ hasEnded, endMs }) => !hasEnded || (sinceMs !== undefined && (endMs ?? sinceMs) >= sinceMs),
  );
}

/**
 * Returns how many elements have finished or failed, and are not among `listed`.
 */
function countEvicted({ array }: TaskView, listed: readonly TaskView[]): number {
  const { finished, failures = 0 } = array!;
  const hasResult = (task: TaskView) =>
    task.state === 'TASK_FINISHED' ||
    (isFinal(task.state) &&
      task.attempts > 0 &&
      !task.killRequested &&
      task.reason !== 'REASON_TASK_KILLED');
  return Math.max(0, finished + failures - listed.filter(hasResult).length);
}

/**
 * Returns the rows of an array. The master creates elements as tasks in the order of their indices,
 * shortly before they run; only those at `earlyPositions` were created ahead of their turn.
 * `created` has the elements that exist as tasks. Any other one was cancelled before its creation,
 * is not created yet, or was filtered out of `created` and gets no row.
 */
function expandArray(
  array: TaskView,
  created: readonly TaskView[],
  isSelected: (index: number) => boolean,
  expandsArrays: boolean,
): Job[] {
  const { elements, expanded, unsuccessfulIndices = '', earlyPositions = '' } = array.array!;
  const early = IndexSet.parse(earlyPositions);
  const indices = parseIndices(array.request.array?.indices ?? `1-${elements}`)!;
  const lost = parseIndices(unsuccessfulIndices.replace(',…', ''));
  const byIndex = new Map(created.map((task) => [Number(task.taskId.split('_').at(-1)), task]));
  const lastCreated = [...byIndex.keys()]
    .filter((index) => !early.has(indices.positionOf(index)!))
    .reduce((a, b) => Math.max(a, b), -1);
  const wasCutShort = isFinal(array.state) && array.state !== 'TASK_FINISHED';
  const jobs: Job[] = [];
  const folded = { CANCELLED: new IndexSet(), PENDING: new IndexSet() };
  const fold = (index: number, state: keyof typeof folded) => {
    if (expandsArrays) jobs.push(new Job(byIndex.get(index) ?? array, String(index), state, array));
    else folded[state].add(index);
  };
  for (let position = 0; position < elements; position++) {
    const index = indices.at(position);
    if (!isSelected(index)) continue;
    const task = byIndex.get(index);
    if (task?.attempts === 0 && toJobState(task) === 'PENDING' && isLikeArray(task, array))
      fold(index, 'PENDING');
    else if (task !== undefined) jobs.push(new Job(task, String(index), undefined, array));
    else if (
      lost?.positionOf(index) !== undefined ||
      (wasCutShort && index > lastCreated && !early.has(position))
    )
      fold(index, 'CANCELLED');
    else if (index > lastCreated && position >= expanded && !early.has(position))
      fold(index, 'PENDING');
  }
  for (const state of ['CANCELLED', 'PENDING'] as const)
    if (folded[state].size > 0) jobs.push(new Job(array, folded[state].toString(), state));
  return jobs;
}

/** An element that was held or changed by itself needs a row of its own. */
function isLikeArray(element: TaskView, array: TaskView): boolean {
  const fields = [
    'name',
    'queue',
    'priority',
    'resources',
    'labels',
    'timeoutSeconds',
    'beginAtMs',
  ] as const;
  return (
    Boolean(element.held) === Boolean(array.array!.held) &&
    fields.every((field) => isDeepStrictEqual(element.request[field], array.request[field]))
  );
}

async function listSorted(call: SlurmContext, filter: TaskFilter): Promise<TaskView[]> {
  const tasks = await listTasks(withoutCalls(await call.connect()), filter);
  return tasks.sort((a, b) => a.number - b.number);
}

/** Removes the tasks of services from jobs that a filter has selected, and says so. */
export function withoutServices(call: SlurmContext, jobs: readonly Job[], isQuiet = false): Job[] {
  const spared = new Set(jobs.flatMap(({ task }) => findServiceName(task.request) ?? []));
  if (spared.size > 0 && !isQuiet) call.report(formatSparedServices([...spared].sort()));
  return jobs.filter(({ task }) => findServiceName(task.request) === undefined);
}

/**
 * Lists tasks as Slurm jobs: by number, with arrays expanded into elements, of which the pending
 * ones share a row.
 */

import { limits } from '../../protocol/core/limits.ts';
import { IndexSet, parseIndices } from '../../protocol/tasks/arrays/index-ranges.ts';
import { isFinal, taskStates } from '../../protocol/tasks/task-states.ts';
import type { TaskView } from '../../protocol/tasks/task-views.ts';
import { listTasks } from '../tasks/lookup.ts';
import { failUsage, type SlurmContext } from './command.ts';
import { Job, toJobState } from './job.ts';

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

export interface JobQuery {
  readonly ids?: readonly JobId[] | undefined;
  readonly names?: readonly string[] | undefined;
  /** Also include jobs that ended since this time. */
  readonly sinceMs?: number | undefined;
  /** Give each element its own row, even if it is pending. */
  readonly expandsArrays?: boolean;
}

/** Returns the jobs sorted by number, then by array index. */
export async function findJobs(call: SlurmContext, query: JobQuery): Promise<Job[]> {
  const { ids, names, sinceMs } = query;
  const live = { states: taskStates.filter((state) => !isFinal(state)) };
  const tasks = ids
    ? (await findTasksByNumber(call, ids)).values()
    : await listSorted(call, {
        ...(sinceMs === undefined ? live : { sinceMs }),
        ...(names?.length === 1 && { name: toTaskName(names[0]!) }),
      });
  const idsByNumber = Map.groupBy(ids ?? [], ({ number }) => number);
  const rows: Job[][] = [];
  for (const task of tasks) {
    const job = new Job(task);
    if (names?.includes(job.name) === false) continue;
    const ranges = idsByNumber
      .get(task.number)
      ?.map(({ elements }) => elements && parseIndices(elements));
    const isSelected = (index: number) =>
      ranges?.some((some) => !some || some.positionOf(index) !== undefined) ?? true;
    if (task.array !== undefined) {
      const elements = await listSorted(call, {
        array: task.taskId,
        ...(sinceMs === undefined && live),
      });
      rows.push(expandArray(task, elements, isSelected, query.expandsArrays === true));
    } else if (ranges?.includes(undefined) !== false) rows.push([job]);
  }
  return rows
    .flat()
    .filter(
      ({ hasEnded, endMs }) =>
        !hasEnded || (sinceMs !== undefined && (endMs ?? sinceMs) >= sinceMs),
    );
}

/**
 * `created` has the elements that exist as tasks. The others are not created yet, were cancelled
 * before creation, or were filtered out.
 */
function expandArray(
  array: TaskView,
  created: readonly TaskView[],
  isSelected: (index: number) => boolean,
  expandsArrays: boolean,
): Job[] {
  const { elements, expanded, unsuccessfulIndices = '' } = array.array!;
  const indices = parseIndices(array.request.array?.indices ?? `1-${elements}`)!;
  const lost = parseIndices(unsuccessfulIndices.replace(',…', ''));
  const byIndex = new Map(created.map((task) => [Number(task.taskId.split('_').at(-1)), task]));
  const lastCreated = [...byIndex.keys()].reduce((a, b) => Math.max(a, b), -1);
  const wasCutShort = isFinal(array.state) && array.state !== 'TASK_FINISHED';
  const jobs: Job[] = [];
  const folded = { CANCELLED: new IndexSet(), PENDING: new IndexSet() };
  const fold = (index: number, state: keyof typeof folded) => {
    if (expandsArrays) jobs.push(new Job(byIndex.get(index) ?? array, String(index), state));
    else folded[state].add(index);
  };
  for (let position = 0; position < elements; position++) {
    const index = indices.at(position);
    if (!isSelected(index)) continue;
    const task = byIndex.get(index);
    if (task?.attempts === 0 && toJobState(task) === 'PENDING') fold(index, 'PENDING');
    else if (task !== undefined) jobs.push(new Job(task, String(index)));
    else if (lost?.positionOf(index) !== undefined || (wasCutShort && index > lastCreated))
      fold(index, 'CANCELLED');
    else if (index > lastCreated && position >= expanded) fold(index, 'PENDING');
  }
  for (const state of ['CANCELLED', 'PENDING'] as const)
    if (folded[state].size > 0) jobs.push(new Job(array, folded[state].toString(), state));
  return jobs;
}

async function listSorted(call: SlurmContext, filter: object): Promise<TaskView[]> {
  const tasks = await listTasks(await call.connect(), { ...filter, limit: limits.listPage });
  return tasks.sort((a, b) => a.number - b.number);
}

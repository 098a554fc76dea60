/** Tasks as Slurm lists jobs: by number, and an array as its elements, of which those that wait share a row. */

import { limits } from '../../protocol/core/limits.ts';
import { IndexSet, parseIndices } from '../../protocol/tasks/arrays/index-ranges.ts';
import type { TaskView } from '../../protocol/tasks/task-api.ts';
import { isFinal, taskStates } from '../../protocol/tasks/task-states.ts';
import { listTasks } from '../tasks/lookup.ts';
import { type Call, refuse } from './call.ts';
import { Job, stateOf } from './job.ts';

export interface JobId {
  readonly number: number;
  /** Of an array: `3`, `1-5,7`. */
  readonly elements?: string | undefined;
}

/** `12`, `12_3`, `12_[1-5]`. Throws BAD_ARGUMENT. */
export function jobIdOf(text: string): JobId {
  const [, number, one, elements = one] =
    /^([1-9]\d{0,14})(?:_(?:\*|([\d-]+)|\[([^%]+)(?:%\d+)?\]))?$/.exec(text) ?? [];
  if (number === undefined || (elements !== undefined && parseIndices(elements) === undefined))
    refuse(`Invalid job id "${text}": expected 12, 12_3 or 12_[1-5]`);
  return { number: Number(number), elements };
}

/** Commas part them, but not inside brackets. */
export function jobIdsOf(words: readonly string[]): JobId[] {
  return (words.join().match(/(?:\[[^\]]*\]|[^,\s])+/g) ?? []).map(jobIdOf);
}

/** A job's name is any text, and is kept as a label. */
export function taskNameOf(jobName: string): string {
  return (
    jobName
      .replace(/[^\w.-]+/g, '-')
      .replace(/^[_.-]+/, '')
      .slice(0, 63) || 'job'
  );
}

export async function tasksByNumber(
  call: Call,
  ids: readonly JobId[],
): Promise<Map<number, TaskView>> {
  const left = [...new Set(ids.map(({ number }) => number))].sort((a, b) => a - b);
  const tasks = new Map<number, TaskView>();
  while (left.length > 0)
    for (const task of await list(call, { numbers: left.splice(0, limits.numbersPerList) }))
      tasks.set(task.number, task);
  return tasks;
}

export interface JobQuery {
  readonly ids?: readonly JobId[] | undefined;
  readonly names?: readonly string[] | undefined;
  /** Those that have ended since then, too. */
  readonly sinceMs?: number | undefined;
  /** A row for each element, also for those that wait. */
  readonly unfolds?: boolean;
}

/** By number, then by index. */
export async function findJobs(call: Call, query: JobQuery): Promise<Job[]> {
  const { ids, names, sinceMs } = query;
  const live = { states: taskStates.filter((state) => !isFinal(state)) };
  const tasks = ids
    ? (await tasksByNumber(call, ids)).values()
    : await list(call, {
        ...(sinceMs === undefined ? live : { sinceMs }),
        ...(names?.length === 1 && { name: taskNameOf(names[0]!) }),
      });
  const idsByNumber = Map.groupBy(ids ?? [], ({ number }) => number);
  const rows: Job[][] = [];
  for (const task of tasks) {
    const job = new Job(task);
    if (names?.includes(job.name) === false) continue;
    const wanted = idsByNumber
      .get(task.number)
      ?.map(({ elements }) => elements && parseIndices(elements));
    const isWanted = (index: number) =>
      wanted?.some((some) => !some || some.positionOf(index) !== undefined) ?? true;
    if (task.array !== undefined) {
      const elements = await list(call, { array: task.taskId, ...(sinceMs === undefined && live) });
      rows.push(jobsOfArray(task, elements, isWanted, query.unfolds === true));
    } else if (wanted?.includes(undefined) !== false) rows.push([job]);
  }
  return rows
    .flat()
    .filter(
      ({ hasEnded, endMs }) =>
        !hasEnded || (sinceMs !== undefined && (endMs ?? sinceMs) >= sinceMs),
    );
}

/** `made`: its elements that are tasks. The others are yet to be made, were cancelled before that, or are not asked for. */
function jobsOfArray(
  array: TaskView,
  made: readonly TaskView[],
  isWanted: (index: number) => boolean,
  unfolds: boolean,
): Job[] {
  const { elements, passed, unfinishedIndices = '' } = array.array!;
  const indices = parseIndices(array.request.array?.indices ?? `1-${elements}`)!;
  const lost = parseIndices(unfinishedIndices.replace(',…', ''));
  const byIndex = new Map(made.map((task) => [Number(task.taskId.split('_').at(-1)), task]));
  const lastMade = [...byIndex.keys()].reduce((a, b) => Math.max(a, b), -1);
  const wasCutShort = isFinal(array.state) && array.state !== 'TASK_FINISHED';
  const jobs: Job[] = [];
  const folded = { CANCELLED: new IndexSet(), PENDING: new IndexSet() };
  const fold = (index: number, state: keyof typeof folded) => {
    if (unfolds) jobs.push(new Job(byIndex.get(index) ?? array, String(index), state));
    else folded[state].add(index);
  };
  for (let position = 0; position < elements; position++) {
    const index = indices.at(position);
    if (!isWanted(index)) continue;
    const task = byIndex.get(index);
    if (task?.attempts === 0 && stateOf(task) === 'PENDING') fold(index, 'PENDING');
    else if (task !== undefined) jobs.push(new Job(task, String(index)));
    else if (lost?.positionOf(index) !== undefined || (wasCutShort && index > lastMade))
      fold(index, 'CANCELLED');
    else if (index > lastMade && position >= passed) fold(index, 'PENDING');
  }
  for (const state of ['CANCELLED', 'PENDING'] as const)
    if (folded[state].size > 0) jobs.push(new Job(array, folded[state].toString(), state));
  return jobs;
}

async function list(call: Call, filter: object): Promise<TaskView[]> {
  const tasks = await listTasks(await call.connect(), { ...filter, limit: limits.listPage });
  return tasks.sort((a, b) => a.number - b.number);
}

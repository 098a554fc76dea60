/** Translates `--dependency` into the fields of a task request. */
import { getArrayIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import {
  type Dependency,
  type DependencyEnd,
  SAME_ELEMENT,
  type TaskChanges,
} from '#protocol/tasks/task-request.ts';
import { failUsage, type SlurmContext } from '../command.ts';
import { findJobs, type JobId, parseJobId, resolveJobIds } from '../jobs.ts';

const dependencyEnds = new Map<string, DependencyEnd>([
  ['after', 'started'],
  ['afterok', 'finished'],
  ['afternotok', 'failed'],
  ['afterany', 'ended'],
  ['afterburstbuffer', 'ended'],
  ['aftercorr', 'finished'],
]);

interface Term extends JobId {
  readonly kind: string;
  readonly delayMinutes: number;
}

/** Throws BAD_ARGUMENT. An empty text and `0` mean no dependency. */
export function parseDependencies(text: string): {
  terms: Term[];
  isAny: boolean;
  singleton: boolean;
} {
  const isAny = text.includes('?');
  const parts = text === '0' ? [] : text.toLowerCase().split(/[,?]/).filter(Boolean);
  const singleton = parts.includes('singleton');
  if (isAny && (text.includes(',') || singleton))
    fail('"?" cannot be combined with "," or singleton');
  let kind = 'afterany';
  const terms = parts
    .filter((part) => part !== 'singleton')
    .flatMap((part) => {
      const ids = part.split(':');
      if (!/^\d/.test(part)) kind = ids.shift()!;
      if (!dependencyEnds.has(kind) || ids.length === 0)
        fail(`"${part}": expected ${[...dependencyEnds.keys()].join(':ID, ')}:ID or singleton`);
      return ids.map((word) => {
        const [, id = word, minutes = 0] = /^(.+)\+(\d{1,5})$/.exec(word) ?? [];
        if (!/^\d/.test(id)) fail(`"${part}": expected a job id after each colon`);
        return { ...parseJobId(id), kind, delayMinutes: Number(minutes) };
      });
    });
  return { terms, isAny, singleton };
}

/**
 * `target` says what waits: a whole array (true), the element with this index, or a single job
 * (false). Throws BAD_ARGUMENT.
 */
export async function buildDependencies(
  call: SlurmContext,
  text: string,
  target: boolean | number,
): Promise<Pick<TaskChanges, 'dependsOn' | 'dependsOnAny' | 'singleton'>> {
  const { terms, isAny, singleton } = parseDependencies(text);
  const { ids, tasks } = await resolveJobIds(call, terms);
  const dependsOn = terms.map(({ kind, delayMinutes }, at): Dependency => {
    const { number, elements } = ids[at]!;
    const { taskId, request } = tasks.get(number) ?? fail(`there is no job ${number}`);
    const common = {
      taskId,
      when: dependencyEnds.get(kind)!,
      ...(delayMinutes > 0 && { delaySeconds: delayMinutes * 60 }),
    };
    if (elements !== undefined) return { ...common, elements };
    // `aftercorr` pairs the elements of two arrays by their index. If either job is no array, or
    // the other lacks this element's index, the job waits for the whole of the other.
    if (kind !== 'aftercorr' || request.array === undefined || target === false) return common;
    if (target === true) return { ...common, elements: SAME_ELEMENT, partial: true };
    const hasCounterpart = getArrayIndices(request.array).positionOf(target) !== undefined;
    return hasCounterpart ? { ...common, elements: String(target) } : common;
  });
  return { dependsOn, ...(isAny && { dependsOnAny: true }), ...(singleton && { singleton }) };
}

/**
 * `singleton` only keeps tasks of one name from running together, but Slurm also keeps their order.
 * Returns a dependency on the caller's latest such job that cannot start yet, or that is an array,
 * between whose elements the new job could start.
 */
export async function findSingletonDependency(
  call: SlurmContext,
  name: string,
): Promise<Dependency[]> {
  const { owner } = await call.connect();
  const blocked = (await findJobs(call, { names: [name] })).findLast(
    ({ task, array }) =>
      task.owner === owner && (task.state === 'TASK_BLOCKED' || (array ?? task).array),
  );
  return blocked ? [{ taskId: (blocked.array ?? blocked.task).taskId, when: 'ended' }] : [];
}

function fail(reason: string): never {
  return failUsage(`Job dependency problem: ${reason}`);
}

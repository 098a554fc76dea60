/** Finds the tasks that an scontrol command acts on. */
import { failUsage, type SlurmContext } from '../command.ts';
import { Job } from '../job.ts';
import { findJobs, parseJobIds, resolveJobIds, withoutServices } from '../jobs.ts';

export interface Target {
  /** For an element that is not a task yet: the id under which the master will create it. */
  readonly taskId: string;
  readonly job: Job;
}

/**
 * Returns one target for each job, whole array, or selected element that has not ended. A word may
 * also be `JobName=NAME`, for the caller's jobs of that name. Throws BAD_ARGUMENT.
 */
export async function findTargets(call: SlurmContext, words: readonly string[]): Promise<Target[]> {
  const name = /^(?:job)?name=(.*)/is.exec(words[0] ?? '')?.[1];
  const given =
    name === undefined
      ? parseJobIds(words.map((word) => word.replace(/^job(id)?=/i, '')))
      : await findByName(call, name);
  if (given.length === 0) failUsage('Invalid job id specified');
  const { ids, tasks } = await resolveJobIds(call, given);
  const whole = ids.flatMap(({ number, elements }) => {
    const task = tasks.get(number);
    if (task === undefined || (elements !== undefined && task.array === undefined))
      failUsage(`Invalid job id specified: ${number}`);
    return elements === undefined ? { taskId: task.taskId, job: new Job(task) } : [];
  });
  const elementIds = ids.filter(({ elements }) => elements !== undefined);
  const jobs = await findJobs(call, { ids: elementIds, expandsArrays: true });
  if (elementIds.length > 0 && jobs.length === 0)
    failUsage('Invalid job id specified, or the job has already finished');
  return [
    ...whole,
    ...jobs.map((job) => ({ taskId: `${job.array!.taskId}_${job.elements}`, job })),
  ];
}

async function findByName(call: SlurmContext, name: string) {
  const { owner } = await call.connect();
  const own = (await findJobs(call, { names: [name] })).filter(({ task }) => task.owner === owner);
  return [...new Set(withoutServices(call, own).map(({ task }) => task.number))].map((number) => ({
    number,
  }));
}

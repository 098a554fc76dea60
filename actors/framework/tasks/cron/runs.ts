/** Builds the submissions of a schedule's next run. Every leader derives the same task ids. */
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { deriveTaskId } from '../model/identity.ts';
import type { Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { listScheduledTasks, type Schedule } from './store.ts';

export function getOwner({ name }: Schedule): string {
  return parseQualifiedName(name).owner;
}

/** Returns the ids of the tasks of the run with this number, by default the next one. */
export function listTaskIds(schedule: Schedule, run?: number): TaskId[] {
  return listScheduledTasks(schedule.definition).map((_, at) =>
    deriveTaskId(buildKey(schedule, at, run), getOwner(schedule)),
  );
}

/** Returns the submissions in dependency order. */
export function buildRun(schedule: Schedule, dueAtMs: number): Submission[] {
  const { name, owner } = parseQualifiedName(schedule.name);
  const tasks = listScheduledTasks(schedule.definition);
  const ids = listTaskIds(schedule);
  const getId = (other: string) => ids[tasks.findIndex(({ request }) => request.name === other)]!;
  const variables = { MESOZOO_SCHEDULE: name, MESOZOO_DUE_AT: new Date(dueAtMs).toISOString() };
  return tasks.map(({ request, dependsOn = [], ...rest }, at) => ({
    ...rest,
    owner,
    request: {
      ...request,
      env: { ...request.env, ...variables },
      dependsOn: dependsOn.map((one) => {
        if (typeof one === 'string') return getId(one);
        const { task, ...condition } = one;
        return { ...condition, taskId: getId(task) };
      }),
      idempotencyKey: buildKey(schedule, at),
    },
  }));
}

/** Returns the due time of a task of the next run. A manual run is due when it is submitted. */
export function getDueAtMs({ progress }: Schedule, { request, submittedAtMs }: Task): number {
  const { nextAtMs = 0 } = progress;
  const isScheduled = request.env.MESOZOO_DUE_AT === new Date(nextAtMs).toISOString();
  return isScheduled ? nextAtMs : Math.floor(submittedAtMs);
}

/** Returns the number in a key of `buildKey`. Any task may have such a key, so check its id too. */
export function parseRunNumber({ name }: Schedule, { request }: Task): number {
  return Number(request.idempotencyKey?.slice(`cron/${name}/`.length).split('/')[1]);
}

function buildKey(
  { name, definition, progress }: Schedule,
  position: number,
  run = progress.runs + 1,
): string {
  const key = `cron/${name}/${definition.addedAtMs}/${run}`;
  return position === 0 ? key : `${key}/${position}`;
}

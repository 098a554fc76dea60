/** Builds the submissions of a schedule's next run. Every leader derives the same task ids. */
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { ScheduledServices } from '../../services/model/contract.ts';
import { deriveTaskId } from '../model/identity.ts';
import type { Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { listScheduledTasks, type Schedule, type ScheduledTask } from './store.ts';

/** A run that is overdue by less than this is late, not missed. A failover takes seconds. */
export const LATE_MS = 60_000;
/** As in Debian's cron, even fixed times are repeated if the clock is set back by more than this. */
const CORRECTION_MS = 3 * 3_600_000;

/**
 * The last run may lie in the future, because the clock was set back or the previous leader's was
 * ahead. Counting from now would repeat that run, so we count from it. Only a larger difference
 * is taken for a correction of the clock: `CORRECTION_MS` for fixed times, `LATE_MS` otherwise.
 */
export function findNextDueMs({ calendar, progress }: Schedule, nowMs: number): number | undefined {
  const aheadMs = Math.max(0, (progress.lastRun?.dueAtMs ?? 0) - nowMs);
  const isCorrected = aheadMs > (calendar.hasFixedTimes ? CORRECTION_MS : LATE_MS);
  return calendar.after(isCorrected ? nowMs : nowMs + aheadMs);
}

export function listLastTaskIds({ progress: { lastRun } }: Schedule): readonly string[] {
  return lastRun === undefined ? [] : (lastRun.taskIds ?? [lastRun.taskId]);
}

export function getOwner({ name }: Schedule): string {
  return parseQualifiedName(name).owner;
}

/** Returns the ids of the tasks of the run with this number, by default the next one. */
export function listTaskIds(schedule: Schedule, run?: number): TaskId[] {
  return listScheduledTasks(schedule.definition).map((_, at) =>
    deriveTaskId(buildKey(schedule, at, run), getOwner(schedule)),
  );
}

/** Returns the submissions in dependency order. Throws as `ScheduledServices.buildRun`. */
export function buildRun(
  schedule: Schedule,
  dueAtMs: number,
  services: ScheduledServices,
): Submission[] {
  const { name, owner } = parseQualifiedName(schedule.name);
  const tasks = buildTasks(schedule, services);
  const ids = listTaskIds(schedule);
  const getId = (other: string) => ids[tasks.findIndex(({ request }) => request.name === other)]!;
  const variables = { MESOZOO_SCHEDULE: name, MESOZOO_DUE_AT: new Date(dueAtMs).toISOString() };
  const mayHaveRun = dueAtMs <= (schedule.progress.restoredAtMs ?? -1);
  return tasks.map(({ request, dependsOn = [], ...rest }, at) => ({
    ...rest,
    owner,
    holdCause: mayHaveRun ? 'restore' : undefined,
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

function buildTasks(schedule: Schedule, services: ScheduledServices): ScheduledTask[] {
  const { service, resources, submission } = schedule.definition;
  if (service === undefined || submission.request.function !== undefined)
    return listScheduledTasks(schedule.definition);
  const { name, command, argv, timeoutSeconds } = submission.request;
  const written = { command, argv, timeoutSeconds, resources };
  const { request, payload } = services.buildRun(service, getOwner(schedule), written);
  // As for any schedule, `mesozoo logs NAME` then finds the latest run.
  return [{ request: { ...request, name }, payload }];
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

/** Returns the schedule's name in a key of `buildKey`, without the owner. */
export function findScheduleName({ request }: Task): string | undefined {
  return /^cron\/([^/@]+)[^/]*\/\d+\/\d/.exec(request.idempotencyKey ?? '')?.[1];
}

function buildKey(
  { name, definition, progress }: Schedule,
  position: number,
  run = progress.runs + 1,
): string {
  const key = `cron/${name}/${definition.addedAtMs}/${run}`;
  return position === 0 ? key : `${key}/${position}`;
}

/** Shows a schedule to a caller, who sees its commands only with the right to control its tasks. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import { parseQualifiedName, qualifyName } from '#protocol/auth/owned-names.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CronReplies, ScheduleView } from '#protocol/tasks/cron-api.ts';
import { maskUrisOf } from '#protocol/tasks/spec/uris.ts';
import { toPayloadView } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { mayControlTask, redactRequest } from '../queries/authorization.ts';
import { listScheduledTasks, type Schedule, type ScheduledTask } from './store.ts';

/** `live` is a task of the last run that has not ended. */
export function toScheduleView(
  schedule: Schedule,
  live: Task | undefined,
  caller: Caller,
): ScheduleView {
  const { definition } = schedule;
  const { restoredAtMs, pastDueAtMs, ...progress } = schedule.progress;
  const { name, owner } = parseQualifiedName(schedule.name);
  const { submission, others, ...when } = definition;
  const tasks = listScheduledTasks(definition);
  const { lastRun } = progress;
  const mayControl = tasks.every(({ request }) => mayControlTask(caller, { owner, request }));
  const show = ({ request }: ScheduledTask) =>
    mayControl ? maskUrisOf(request) : redactRequest(request);
  return {
    id: getPublicId(schedule, caller),
    name,
    owner,
    ...when,
    ...progress,
    lastRun: lastRun && { ...lastRun, ...(live && { taskId: live.id, state: live.chart.state }) },
    task: show(submission),
    job: others && tasks.map((one) => ({ task: show(one), dependsOn: one.dependsOn ?? [] })),
    ...(mayControl
      ? { payload: submission.payload && toPayloadView(submission.payload) }
      : { lastSkipped: undefined, redacted: true }),
  };
}

export function getPublicId(schedule: Schedule, caller: Caller): string {
  const { name, owner } = parseQualifiedName(schedule.name);
  return qualifyName(name, owner, caller.name);
}

/** Lists schedules in id order. A page is cut short if it would not fit into one message. */
export function toPage(
  ids: readonly string[],
  limit: number,
  getView: (id: string) => ScheduleView,
): CronReplies['list'] {
  const schedules: ScheduleView[] = [];
  let bytes = 0;
  for (const id of ids.toSorted().slice(0, limit)) {
    const view = getView(id);
    bytes += Buffer.byteLength(JSON.stringify(view));
    if (schedules.length > 0 && bytes > limits.pageBytes) break;
    schedules.push(view);
  }
  return { schedules, more: schedules.length < ids.length };
}

/** The public endpoints `mz.cron.<name>`. A schedule submits the same task or job periodically. */
import { z } from 'zod';
import { parseQualifiedName } from '../auth/owned-names.ts';
import { auditName, defineEndpoint, type EndpointReplies, replyType } from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { jobDependencies } from './job-file.ts';
import { submitRequest, type TaskRequest } from './task-request.ts';
import type { TaskState } from './task-states.ts';
import type { PayloadView } from './task-views.ts';

const { name } = submitRequest.shape;
const id = z
  .string()
  .max(256)
  .refine(
    (text) => name.safeParse(parseQualifiedName(text).name).success,
    'the name of a schedule, or NAME@OWNER',
  )
  .describe("The schedule's name; NAME@OWNER for another user's");

/** Request fields that make sense only for a single submission. */
const SINGLE_RUN_FIELDS = [
  'idempotencyKey',
  'dependsOn',
  'stdin',
  'terminal',
  'beginAtMs',
  'deadlineAtMs',
  'lease',
];

const jobTask = z.strictObject({ task: submitRequest, dependsOn: jobDependencies });
export type ScheduledJobTask = z.output<typeof jobTask>;

/** When a schedule runs. An application's schedules have these fields too. */
export const timingFields = {
  schedule: z
    .string()
    .min(1)
    .max(256)
    .describe(
      'As in crontab(5): `30 2 * * mon-fri`, `@daily`; with six fields, the first is seconds',
    ),
  timeZone: z
    .string()
    .min(1)
    .max(64)
    .default('UTC')
    .describe('An IANA time zone name: `Europe/Berlin`'),
  missed: z
    .enum(['once', 'skip'])
    .default('once')
    .describe('Runs that were due while there was no leader: run once to catch up, or skip them'),
  overlap: z
    .boolean()
    .default(false)
    .describe('Lets a run start while the previous one is still running; otherwise it is skipped'),
};

const add = z
  .strictObject({
    name: name
      .optional()
      .describe("The schedule's name, unique per owner; default: the (first) task's name"),
    ...timingFields,
    replace: z.boolean().default(false).describe('Replaces an existing schedule of this name'),
    task: submitRequest
      .optional()
      .describe(`As for \`task.submit\`, without ${SINGLE_RUN_FIELDS.join(', ')}`),
    job: z
      .array(jobTask)
      .min(1)
      .max(limits.tasksPerSchedule)
      .optional()
      .describe(
        'Instead of `task`: several `{task, dependsOn}`, where `dependsOn` names earlier tasks, as in a job file',
      ),
  })
  .superRefine((request, context) => {
    const message = validateTasks(request);
    if (message !== undefined) context.addIssue({ code: 'custom', message });
  });
export type ScheduleRequest = z.output<typeof add>;
export type ScheduleInput = z.input<typeof add>;

type Tasks = {
  readonly task?: TaskRequest | undefined;
  readonly job?: readonly ScheduledJobTask[] | undefined;
};

/** Returns the tasks of a schedule. A single task is a job of one. */
export function listJobTasks({ task, job }: Tasks): readonly ScheduledJobTask[] {
  return job ?? [{ task: task!, dependsOn: [] }];
}

/** Returns an error message, or undefined if the tasks can run periodically. */
function validateTasks(request: Tasks): string | undefined {
  if ((request.task === undefined) === (request.job === undefined))
    return 'give either task or job';
  const earlier = new Set<string>();
  for (const { task, dependsOn } of listJobTasks(request)) {
    const where = request.job === undefined ? 'task.' : `job: "${task.name}": `;
    for (const [field, value] of Object.entries(task))
      if (SINGLE_RUN_FIELDS.includes(field) && [value ?? []].flat().length > 0)
        return `${where}${field} applies to a single run and cannot be used in a schedule: remove it`;
    const unknown = dependsOn
      .map((one) => (typeof one === 'string' ? one : one.task))
      .find((other) => !earlier.has(other));
    if (unknown !== undefined)
      return `${where}it depends on "${unknown}", which is not an earlier task: list that task first`;
    if (earlier.has(task.name)) return `${where}two tasks have this name: rename one`;
    earlier.add(task.name);
  }
  return undefined;
}

export const cronEndpoints = {
  'cron.add': defineEndpoint({
    description: 'Adds a schedule, which submits a task or a job whenever it is due.',
    request: add,
    reply: replyType<ScheduleView>(),
    permission: (request) => ({ right: 'submit', role: listJobTasks(request)[0]!.task.queue }),
    audit: auditName,
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'cron.get': defineEndpoint({
    description: 'Returns a schedule with its next and last run.',
    request: z.strictObject({ name: id }),
    reply: replyType<ScheduleView>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'cron.list': defineEndpoint({
    description: 'Lists schedules, in pages.',
    request: z.strictObject({
      after: id.optional().describe('The last `id` of the previous page'),
      limit: z
        .int()
        .min(1)
        .max(limits.listPage)
        .default(100)
        .describe('Maximum number of schedules per page'),
    }),
    reply: replyType<{ schedules: ScheduleView[]; more: boolean }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
    maxBytes: limits.submissionBytes,
  }),
  /** Fails with BAD_REQUEST if the previous run has not ended and may not be overlapped. */
  'cron.run': defineEndpoint({
    description: 'Runs a schedule now, even if it is paused; its next due time stays the same.',
    request: z.strictObject({ name: id }),
    /** The submitted tasks, in the order of the job. */
    reply: replyType<{
      tasks: { taskId: string; number: number; name: string; state: TaskState }[];
    }>(),
    permission: 'object',
    audit: (request) => auditName(request, {}),
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'cron.remove': defineEndpoint({
    description: 'Removes a schedule; the tasks that it has submitted keep running.',
    request: z.strictObject({ name: id }),
    /** Describes the removed schedule. */
    reply: replyType<ScheduleView>(),
    permission: 'object',
    audit: auditName,
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'cron.pause': defineEndpoint({
    description: 'Pauses a schedule until it is resumed.',
    request: z.strictObject({ name: id }),
    reply: replyType<ScheduleView>(),
    permission: 'object',
    audit: auditName,
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
  'cron.resume': defineEndpoint({
    description: 'Resumes a paused schedule at its next due time.',
    request: z.strictObject({ name: id }),
    reply: replyType<ScheduleView>(),
    permission: 'object',
    audit: auditName,
    webUi: false,
    maxBytes: limits.submissionBytes,
  }),
};

export type CronReplies = EndpointReplies<typeof cronEndpoints>;

/** Times are milliseconds since 1970. */
export interface ScheduleView
  extends Pick<ScheduleRequest, 'schedule' | 'timeZone' | 'missed' | 'overlap'> {
  /** The name for the caller's own schedule, and `name@owner` for another user's. */
  readonly id: string;
  readonly name: string;
  readonly owner: string;
  /**
   * Set if an application's file declares the schedule. Each run is built from the last good
   * version of this service, and `task` has only its name, command, role and time limit.
   */
  readonly service?: string | undefined;
  /** With `service`: what a run requests instead of an instance's cpus and memory (MiB). */
  readonly resources?: { cpus?: number | undefined; mem?: number | undefined } | undefined;
  /** For a job: its first task. */
  readonly task: TaskRequest;
  /** Set if the schedule runs several tasks. */
  readonly job?: readonly ScheduledJobTask[];
  /** Set for another user's schedule: `task` has only the scheduling fields. */
  readonly redacted?: true;
  readonly payload?: PayloadView;
  readonly addedAtMs: number;
  readonly paused: boolean;
  /** Absent while the schedule is paused, or if it will never be due again. */
  readonly nextAtMs?: number;
  /** The number of runs so far. */
  readonly runs: number;
  readonly lastRun?: {
    readonly dueAtMs: number;
    /** For a job: a task that has not ended, or else the first that did not finish, or else the last. */
    readonly taskId: string;
    readonly state: TaskState;
    /** For a job: all its tasks. */
    readonly taskIds?: readonly string[];
  };
  readonly lastSkipped?: { readonly dueAtMs: number; readonly reason: string };
  /** When the last successful run ended, and how long after its submission that was. */
  readonly lastSuccess?: { readonly atMs: number; readonly durationMs: number };
  /**
   * Set from a failure until the next success: the value of `runs` for that run, and the number of
   * the task that failed. A run that was refused has no task.
   */
  readonly failure?: { readonly run: number; readonly task?: number };
  /** Set from a due time until the next success. After this time, the schedule is overdue. */
  readonly overdueAtMs?: number;
}

/** The public endpoints `mz.cron.<name>`. A schedule submits the same task request periodically. */
import { z } from 'zod';
import { parseQualifiedName } from '../auth/owned-names.ts';
import {
  auditName,
  defineEndpoint,
  type EndpointReplies,
  replyType,
  requestSchemas,
} from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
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
];

const add = z
  .strictObject({
    name: name
      .optional()
      .describe("The schedule's name, unique per owner; default: the task's name"),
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
      .describe(
        'Lets a run start while the previous one is still running; otherwise it is skipped',
      ),
    replace: z.boolean().default(false).describe('Replaces an existing schedule of this name'),
    task: submitRequest.describe(`As for \`task.submit\`, without ${SINGLE_RUN_FIELDS.join(', ')}`),
  })
  .superRefine(({ task }, context) => {
    for (const [field, value] of Object.entries(task))
      if (SINGLE_RUN_FIELDS.includes(field) && [value ?? []].flat().length > 0)
        context.addIssue({
          code: 'custom',
          message: `task.${field} applies to a single run and cannot be used in a schedule: remove it`,
        });
  });
export type ScheduleRequest = z.output<typeof add>;
export type ScheduleInput = z.input<typeof add>;

export const cronEndpoints = {
  'cron.add': defineEndpoint({
    description: 'Adds a schedule, which submits a task whenever it is due.',
    request: add,
    reply: replyType<ScheduleView>(),
    permission: ({ task }) => ({ right: 'submit', role: task.queue }),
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

export const cronRequests = requestSchemas(cronEndpoints);
export type CronReplies = EndpointReplies<typeof cronEndpoints>;
export type CronRequestName = keyof typeof cronRequests;

/** Times are milliseconds since 1970. */
export interface ScheduleView
  extends Pick<ScheduleRequest, 'schedule' | 'timeZone' | 'missed' | 'overlap'> {
  /** The name for the caller's own schedule, and `name@owner` for another user's. */
  readonly id: string;
  readonly name: string;
  readonly owner: string;
  readonly task: TaskRequest;
  /** Set for another user's schedule: `task` has only the scheduling fields. */
  readonly redacted?: true;
  readonly payload?: PayloadView;
  readonly addedAtMs: number;
  readonly paused: boolean;
  /** Absent while the schedule is paused, or if it will never be due again. */
  readonly nextAtMs?: number;
  /** The number of tasks submitted so far. */
  readonly runs: number;
  readonly lastRun?: {
    readonly dueAtMs: number;
    readonly taskId: string;
    readonly state: TaskState;
  };
  readonly lastSkipped?: { readonly dueAtMs: number; readonly reason: string };
}

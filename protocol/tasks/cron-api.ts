/** Schedules as NATS clients keep them (public): `mz.cron.<name>`. A schedule submits one task request again and again. */
import { z } from 'zod';
import { readOwnedName } from '../auth/owned-names.ts';
import { limits } from '../core/limits.ts';
import type { BroughtView } from './task-api.ts';
import { submitRequest, type TaskRequest } from './task-request.ts';
import type { TaskState } from './task-states.ts';

const { name } = submitRequest.shape;
const id = z
  .string()
  .max(256)
  .refine(
    (text) => name.safeParse(readOwnedName(text).name).success,
    'the name of a schedule, or NAME@OWNER',
  )
  .describe("Of the schedule; another's is NAME@OWNER");

/** They speak of one moment, one client or one other task. */
const OF_ONE_RUN = [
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
      .describe('Of the schedule, unique among those of its owner; without it that of its task'),
    schedule: z
      .string()
      .min(1)
      .max(256)
      .describe(
        'As in crontab(5): `30 2 * * mon-fri`, `@daily`; of six fields the first is seconds',
      ),
    timeZone: z
      .string()
      .min(1)
      .max(64)
      .default('UTC')
      .describe('By its IANA name: `Europe/Berlin`'),
    missed: z
      .enum(['once', 'skip'])
      .default('once')
      .describe('Runs that were due while no master led: one is made up for all of them, or none'),
    overlap: z
      .boolean()
      .default(false)
      .describe('A run may start while the one before still runs; else it is skipped'),
    replace: z.boolean().default(false).describe('Takes the place of a schedule of this name'),
    task: submitRequest.describe(`As for \`task.submit\`, without ${OF_ONE_RUN.join(', ')}`),
  })
  .superRefine(({ task }, context) => {
    for (const [field, value] of Object.entries(task))
      if (OF_ONE_RUN.includes(field) && [value ?? []].flat().length > 0)
        context.addIssue({
          code: 'custom',
          message: `task.${field} speaks of one run, and a schedule has many: leave it out`,
        });
  });
export type ScheduleRequest = z.output<typeof add>;
export type ScheduleInput = z.input<typeof add>;

export const cronRequests = {
  add,
  get: z.strictObject({ name: id }),
  list: z.strictObject({
    after: id.optional().describe('The last `id` of the page before'),
    limit: z.int().min(1).max(limits.listPage).default(100).describe('In a page, at most'),
  }),
  remove: z.strictObject({ name: id }),
  pause: z.strictObject({ name: id }),
  resume: z.strictObject({ name: id }),
} as const;
export type CronRequestName = keyof typeof cronRequests;

/** Times are milliseconds since 1970. */
export interface ScheduleView
  extends Pick<ScheduleRequest, 'schedule' | 'timeZone' | 'missed' | 'overlap'> {
  /** By which the caller names it: his own by its name, another's as `name@owner`. */
  readonly id: string;
  readonly name: string;
  readonly owner: string;
  readonly task: TaskRequest;
  /** It is another's: `task` says only when and where it runs. */
  readonly withheld?: true;
  readonly brought?: BroughtView;
  readonly addedAtMs: number;
  readonly paused: boolean;
  /** Missing while it is paused, and when its last year is over. */
  readonly nextAtMs?: number;
  /** How many tasks it has submitted. */
  readonly runs: number;
  readonly lastRun?: {
    readonly dueAtMs: number;
    readonly taskId: string;
    readonly state: TaskState;
  };
  readonly lastSkipped?: { readonly dueAtMs: number; readonly why: string };
}

export interface CronReplies {
  add: ScheduleView;
  get: ScheduleView;
  list: { schedules: ScheduleView[]; more: boolean };
  /** As it was. Tasks that it has submitted go on. */
  remove: ScheduleView;
  pause: ScheduleView;
  resume: ScheduleView;
}

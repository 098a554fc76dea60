/** The public endpoints `mz.workflow.<name>`. Unknown request fields are rejected. */

import { z } from 'zod';
import { auditFrequent, defineEndpoint, replyType } from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { jsonValue } from '../tasks/calls/call-request.ts';
import { functionReference } from '../tasks/calls/function-declaration.ts';
import { submitRequest, taskId } from '../tasks/task-request.ts';
import {
  type RunReference,
  type RunSummary,
  type RunView,
  runStatuses,
  type WorkflowView,
} from './run-views.ts';

const workflow = functionReference.describe("The workflow's name; `name@user` for another user's");
const id = z
  .string()
  .regex(/^[^\p{Cc}]{1,128}$/u, 'an id: at most 128 characters, without control characters')
  .describe("The run's id, which its caller has chosen");

const runFields = {
  workflow: workflow.optional(),
  id: id.optional(),
  owner: z.string().max(256).optional().describe('Who has started the run; default: the caller'),
  taskId: taskId.optional().describe("The run's task, instead of `workflow` and `id`"),
};

/** A request that names one run. */
function defineRunRequest<Fields extends z.ZodRawShape>(fields: Fields) {
  return z.strictObject({ ...runFields, ...fields }).refine((request) => {
    const { workflow, id, taskId } = request as RunReference;
    return taskId === undefined
      ? workflow !== undefined && id !== undefined
      : (workflow ?? id) === undefined;
  }, 'give either workflow and id, or taskId');
}

const auditRun = ({ workflow, taskId }: RunReference) => auditFrequent(workflow ?? taskId);
const { labels, priority, beginAtMs, deadlineAtMs, dependsOn } = submitRequest.shape;

/** `queued`: the event is stored, and no worker has applied it yet. */
export type EventOutcome = 'taken' | 'ignored' | 'queued';

export const workflowEndpoints = {
  'workflow.start': defineEndpoint({
    description: 'Starts a run, unless the caller has one with this id; replies once it is stored.',
    request: z.strictObject({
      workflow,
      id,
      input: jsonValue.optional().describe("The machine's `input`, as JSON"),
      labels,
      priority: priority.unwrap().optional(),
      beginAtMs,
      deadlineAtMs: deadlineAtMs.describe('The time at which the run is cancelled (ms since 1970)'),
      dependsOn: dependsOn.unwrap().optional().describe('As for `task.submit`'),
    }),
    /** A run is a task: `task.wait` returns its machine's output as `result`. */
    reply: replyType<{ taskId: string; number: number }>(),
    permission: 'object',
    audit: auditRun,
    webUi: true,
    maxBytes: 2 * limits.runInputBytes,
  }),
  'workflow.send': defineEndpoint({
    description: 'Stores an event for a run; replies with whether its machine has taken it.',
    request: defineRunRequest({
      event: z
        .looseObject({
          type: z
            .string()
            .min(1)
            .max(256)
            .refine((type) => !/^xstate\.|\*/.test(type), 'a type without "*" and "xstate."'),
        })
        .refine((event) => jsonValue.safeParse(event).success, 'expected JSON'),
      idempotencyKey: z
        .string()
        .min(1)
        .max(256)
        .optional()
        .describe('The run gets one event with this key; a repetition returns its outcome'),
      timeoutSeconds: z
        .number()
        .min(0)
        .max(60)
        .default(3)
        .describe('After this time the reply is `queued`; to wait on, repeat it with its key'),
    }),
    reply: replyType<{ outcome: EventOutcome; run: RunSummary }>(),
    permission: 'object',
    audit: auditRun,
    webUi: true,
  }),
  'workflow.get': defineEndpoint({
    description: 'Returns a run with its states, context, steps, timers and last transitions.',
    request: defineRunRequest({}),
    reply: replyType<RunView>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'workflow.list': defineEndpoint({
    description: 'Lists the runs of a workflow, the newest first, in pages.',
    request: z.strictObject({
      workflow,
      status: z.enum(runStatuses).optional().describe('Default: all that have not ended'),
      state: z.string().max(1024).optional().describe('Only runs in this state, such as `a.b`'),
      before: z.int().min(1).optional().describe('The last `number` of the previous page'),
      limit: z.int().min(1).max(1000).default(100),
    }),
    reply: replyType<{ runs: RunSummary[]; more: boolean }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'workflow.describe': defineEndpoint({
    description: "Returns a workflow's machine, with the number of runs in each state.",
    request: z.strictObject({ workflow }),
    reply: replyType<WorkflowView>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'workflow.cancel': defineEndpoint({
    description: 'Kills the steps of a run, and then ends it. Its machine gets no event.',
    request: defineRunRequest({}),
    reply: replyType<RunSummary>(),
    permission: 'object',
    audit: auditRun,
    webUi: true,
  }),
  'workflow.retry': defineEndpoint({
    description:
      'Continues a run that an error has stopped: repeats the failed step or transition.',
    request: defineRunRequest({}),
    reply: replyType<RunSummary>(),
    permission: 'object',
    audit: auditRun,
    webUi: true,
  }),
  'workflow.advance': defineEndpoint({
    description: 'Brings all timers of a run forward, as a test does that skips time.',
    request: defineRunRequest({ seconds: z.number().min(0).max(3_153_600_000) }),
    reply: replyType<RunSummary>(),
    permission: 'object',
    audit: auditRun,
    webUi: false,
  }),
};

/**
 * The shapes of the masters' records, as far as recovery depends on them. They set no limits: a
 * record that fails is skipped, which must not happen to one that any release has written.
 */
import {
  anyNumber,
  anyText,
  check,
  integer,
  list,
  optional,
  record,
  refine,
  tuple,
} from '../core/checks.ts';

const anyRecord = record({});
const anyList = check<readonly unknown[]>(Array.isArray);
const port = refine(integer(), (value) => value <= 65_535);
/** The range of JavaScript dates. */
const time = refine(anyNumber, (value) => Math.abs(value) <= 8.64e15);
const resources = record({ ports: list(tuple(port, port)) });
const probe = optional(record({ port: check((value) => value !== null) }));
const taskCheck = optional(record({ tcp: probe, http: probe }));

export const storedRequest = record({
  name: anyText,
  queue: anyText,
  env: anyRecord,
  resources: anyRecord,
  retry: anyRecord,
  dependsOn: anyList,
  constraints: anyList,
  idempotencyKey: optional(anyText),
  array: optional(anyRecord),
  healthCheck: taskCheck,
  readinessCheck: taskCheck,
});

export const storedTask = record({
  order: integer(),
  submittedAtMs: anyNumber,
  request: optional(storedRequest),
  element: optional(record({ array: anyText, position: integer() })),
});

export const storedTaskState = record({
  attempts: integer(),
  attempt: optional(
    record({
      attemptId: anyText,
      agentId: anyText,
      resources,
      stagedAtMs: anyNumber,
      endedAtMs: optional(anyNumber),
    }),
  ),
  history: list(anyRecord),
  task: optional(storedTask),
});

export const storedLaunch = record({
  info: record({ task_id: record({ value: anyText }), resources: list(anyRecord) }),
  stagedAtMs: anyNumber,
  role: anyText,
  resources,
  pending: list(anyRecord),
});

export const storedFramework = record({
  info: record({
    name: anyText,
    roles: optional(list(anyText)),
    capabilities: optional(list(anyRecord)),
  }),
  operations: optional(list(record({ operation_id: anyRecord }))),
});

const scheduledTask = record({ request: storedRequest, dependsOn: optional(anyList) });
export const storedSchedule = record({
  submission: scheduledTask,
  others: optional(list(scheduledTask)),
});
export const storedProgress = record({
  runs: anyNumber,
  nextAtMs: optional(time),
  lastRun: optional(anyRecord),
});

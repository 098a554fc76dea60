/**
 * The shapes of the masters' records, as far as recovery depends on them. They set no limits: a
 * record that fails is skipped, which must not happen to one that any release has written.
 */
import { anyNumber, anyText, check, list, optional, record, tuple } from '../core/checks.ts';

const anyRecord = record({});
const anyList = check<readonly unknown[]>(Array.isArray);
const resources = record({ ports: list(tuple(anyNumber, anyNumber)) });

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
});

export const storedTask = record({
  order: anyNumber,
  submittedAtMs: anyNumber,
  request: optional(storedRequest),
  element: optional(record({ array: anyText, position: anyNumber })),
});

export const storedTaskState = record({
  attempt: optional(record({ attemptId: anyText, resources })),
  history: list(anyRecord),
  task: optional(storedTask),
});

export const storedLaunch = record({
  info: record({ resources: list(anyRecord) }),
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
export const storedProgress = record({ runs: anyNumber, lastRun: optional(anyRecord) });

/**
 * The shapes of the masters' records, as far as recovery depends on them. They set no limits: a
 * record that fails is skipped, which must not happen to one that any release has written.
 */

import {
  anyNumber,
  anyText,
  check,
  flag,
  integer,
  list,
  numberIn,
  oneOf,
  optional,
  record,
  refine,
  tuple,
} from '../core/checks.ts';
import { holdCauses } from '../tasks/hold-causes.ts';
import type { PortKind } from '../tasks/spec/check-kinds.ts';
import { taskStates } from '../tasks/task-states.ts';

const anyRecord = record({});
const anyList = check<readonly unknown[]>(Array.isArray);
const port = refine(integer(), (value) => value <= 65_535);
/** The range of JavaScript dates. */
const time = refine(anyNumber, (value) => Math.abs(value) <= 8.64e15);
const amount = refine(anyNumber, (value) => value >= 0);
const isAmounts = (all: object) =>
  Object.entries(all).every(([name, value]) => name === 'ports' || amount(value));
const portRange = refine(tuple(port, port), ([first, last]) => first <= last);
const resources = refine(
  record({ cpus: amount, mem: amount, disk: amount, gpus: amount, ports: list(portRange) }),
  isAmounts,
);
/**
 * The bound is far above what a task may request. A pool adds amounts in floating point, so
 * releasing a much larger one would leave its totals wrong.
 */
const attemptResources = refine(resources, ({ ports, ...amounts }) =>
  Object.values(amounts).every((value) => value <= 1e12),
);
const id = record({ value: anyText });
const constraint = record({
  attribute: anyText,
  in: optional(anyList),
  or: optional(list(anyRecord)),
});
const dependencyRecord = record({ taskId: anyText, elements: optional(anyText) });
const dependency = check((value) => anyText(value) || dependencyRecord(value));
/** These become digits of attempt ids, whose length is limited. */
const count = refine(integer(), (value) => value <= 5e10);
export const storedTaskNumber = count;

const probe = optional(record({ port: check((value) => value !== null) }));
export const storedCheck = optional(
  record({ tcp: probe, http: probe } satisfies Record<PortKind, unknown>),
);

export const storedRequest = record({
  name: anyText,
  queue: anyText,
  priority: optional(anyNumber),
  env: anyRecord,
  resources: refine(anyRecord, isAmounts),
  retry: record({
    attempts: anyNumber,
    delaySeconds: anyNumber,
    backoffFactor: optional(anyNumber),
    maxDelaySeconds: optional(anyNumber),
    nonRetryableExitCodes: optional(list(anyNumber)),
  }),
  dependsOn: list(dependency),
  constraints: list(constraint),
  gang: optional(record({ ranks: integer(1), perAgent: integer(1) })),
  volumes: optional(list(anyRecord)),
  lease: optional(anyRecord),
  idempotencyKey: optional(anyText),
  array: optional(anyRecord),
  healthCheck: storedCheck,
  readinessCheck: storedCheck,
});

export const storedTask = record({
  order: count,
  submittedAtMs: numberIn(0, 1e14),
  createdAtMs: optional(anyNumber),
  request: optional(storedRequest),
  trace: optional(record({ traceparent: anyText, tracestate: optional(anyText) })),
  element: optional(record({ array: anyText, position: integer() })),
});

export const storedTaskState = record({
  chart: record({
    value: anyText,
    attemptsLeft: anyNumber,
    killRequested: optional(flag),
    held: optional(flag),
  }),
  attempts: count,
  holdCause: optional(oneOf(holdCauses)),
  failedOn: optional(anyText),
  endedAtMs: optional(anyNumber),
  changes: optional(anyRecord),
  earlier: optional(record({ attempts: list(anyRecord), spent: anyRecord })),
  givenUp: optional(record({ attemptId: anyText, spentBefore: optional(anyRecord) })),
  requeues: optional(
    record({
      losses: optional(count),
      massLosses: optional(count),
      rejections: optional(count),
      causes: list(record({ reason: optional(anyText), message: optional(anyText) })),
    }),
  ),
  array: optional(record({ next: integer() })),
  attempt: optional(
    record({
      attemptId: anyText,
      agentId: anyText,
      resources: attemptResources,
      ranks: optional(
        list(record({ attemptId: anyText, agentId: anyText, resources: attemptResources })),
      ),
      stagedAtMs: anyNumber,
      endedAtMs: optional(anyNumber),
    }),
  ),
  // There is one entry for each rank of the active attempt, and null for a rank that has ended.
  launches: optional(list(check((one) => one === null || anyRecord(one)))),
  history: list(anyRecord),
  ends: optional(list(record({ number: optional(count), outcome: optional(anyRecord) }))),
  task: optional(storedTask),
});

export const storedEndTerms = record({
  restoreId: anyText,
  terms: list(record({ id: anyText, first: count })),
});
export const storedLastEnds = list(tuple(anyText, count));

export const storedLaunch = record({
  info: record({ task_id: id, agent_id: id, resources: list(anyRecord) }),
  chart: record({ value: anyText, killRequested: flag }),
  stagedAtMs: anyNumber,
  role: anyText,
  user: anyText,
  kind: optional(anyText),
  resources,
  updateNumber: integer(),
  statuses: integer(),
  pending: list(record({ task_id: id, state: oneOf(taskStates), timestamp: anyNumber })),
  executor: optional(anyRecord),
  membership: optional(record({ executor: anyText, group: optional(anyList) })),
});

/** The allocations that the place of a service's instance keeps. */
export const storedKept = list(
  record({
    agentId: anyText,
    reservation: optional(anyText),
    role: anyText,
    user: anyText,
    kind: optional(anyText),
    priority: anyNumber,
    resources,
    attempts: integer(),
  }),
);

export const storedFramework = record({
  info: record({
    name: anyText,
    failover_timeout: anyNumber,
    roles: optional(list(anyText)),
    capabilities: optional(list(anyRecord)),
  }),
  operations: optional(list(record({ operation_id: anyRecord }))),
});

const scheduledTask = record({
  request: storedRequest,
  dependsOn: optional(list(check((one) => anyText(one) || anyRecord(one)))),
});
export const storedSchedule = record({
  submission: scheduledTask,
  others: optional(list(scheduledTask)),
  service: optional(anyText),
});
export const storedProgress = record({
  runs: anyNumber,
  nextAtMs: optional(time),
  lastRun: optional(anyRecord),
  lastSuccess: optional(record({ atMs: time, durationMs: anyNumber })),
  failure: optional(record({ run: anyNumber, task: optional(anyNumber) })),
  overdueAtMs: optional(time),
  pastDueAtMs: optional(list(time)),
});

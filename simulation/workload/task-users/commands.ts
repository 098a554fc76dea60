/** Draws the requests with which a user controls and reads the tasks that it has submitted. */
import type { TaskChanges } from '#protocol/tasks/task-request.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { CallBody, TaskRecord } from '../../records/task-records.ts';
import { type DrawContext, drawDependency, QUEUES } from './submissions.ts';

export interface CommandContext extends DrawContext {
  readonly record: TaskRecord;
  /** The id of that task, or of one of its elements. */
  readonly taskId: string;
  /** An unused idempotency key. */
  readonly key: string;
}

/** The request of each endpoint `task.NAME`. */
export const commands = {
  kill: ({ random, record, taskId }) => ({
    taskId,
    ...(random.chance(0.3) && { graceSeconds: random.pick([0, 1]) }),
    ...(isArray(record, taskId) && random.chance(0.5) && { elements: random.pick(['1', '2,3']) }),
  }),
  hold: ({ taskId }) => ({ taskId }),
  release: ({ taskId }) => ({ taskId }),
  change: (context) => ({ taskId: context.taskId, changes: drawChanges(context) }),
  requeue: ({ random, taskId }) => ({
    taskId,
    held: random.chance(0.2),
    evenIfEnded: random.chance(0.3),
  }),
  retry: ({ record, key }) => ({ taskId: record.taskId, idempotencyKey: key }),
  signal: ({ random, taskId }) => ({ taskId, signal: random.pick(['SIGTERM', 'SIGUSR1']) }),
  suspend: ({ random, taskId }) => ({ taskId, suspended: random.chance(0.6) }),
  get: ({ taskId }) => ({ taskId }),
  explain: ({ taskId }) => ({ taskId }),
  output: ({ taskId }) => ({ taskId }),
  follow: ({ taskId }) => ({ taskId }),
  wait: ({ taskId }) => ({ taskIds: [taskId], timeoutSeconds: 2 }),
  list: ({ random, record, taskId }) => ({
    limit: random.pick([2, 8]),
    ...random.pick([{}, { array: record.taskId }, { after: taskId }]),
  }),
  search: () => ({}),
  usage: () => ({}),
  plan: ({ record }) => ({ ...record.request }),
} satisfies Record<string, (context: CommandContext) => CallBody>;

export type Action =
  keyof typeof commands | 'submit' | 'repeat' | 'openSession' | 'schedule' | 'drain';
/** The relative frequency of each action. */
export type RequestMix = Readonly<Partial<Record<Action, number>>>;

export function drawRequestMix(random: SeededRandom): RequestMix {
  const draw = (actions: readonly Action[], weights: readonly number[]) =>
    Object.fromEntries(actions.map((action) => [action, random.pick(weights)]));
  return {
    submit: 8,
    ...draw(['kill', 'hold', 'release', 'change', 'requeue'], [0, 1, 4]),
    ...draw(['repeat', 'retry', 'signal', 'suspend', 'get', 'wait', 'list'], [0, 0.5, 1.5]),
    ...draw(['explain', 'output', 'follow', 'search', 'usage', 'plan'], [0, 0.4]),
    ...draw(['openSession'], [0, 1]),
    ...draw(['schedule', 'drain'], [0, 0, 0.5]),
  };
}

function drawChanges({ random, known, record, taskId, wallMs, key }: CommandContext): TaskChanges {
  const choices: TaskChanges[] = [
    { priority: random.integer(-3, 3) },
    { queue: random.pick(QUEUES) },
    { labels: { [key]: 'changed' } },
    { timeoutSeconds: random.pick([0.3, 3]) },
    { beginAtMs: random.pick([null, wallMs + 4000]) },
    { deadlineAtMs: wallMs + 5000 },
    // The process oracle counts the submitted cpus, so they may only grow.
    { resources: { cpus: 3 } },
  ];
  if (isArray(record, taskId)) choices.push({ atOnce: random.integer(1, 4) }, { maxFails: 0 });
  if (taskId === record.taskId) choices.push({ dependsOn: [drawDependency({ random, known })] });
  return random.pick(choices);
}

function isArray(record: TaskRecord, taskId: string): boolean {
  return record.request.array !== undefined && taskId === record.taskId;
}

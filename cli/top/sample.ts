/** Reads one sample of the cluster: all data that a frame of `mesozoo top` shows. */

import { ignoreFailure } from '#protocol/core/errors.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { readStatus, type Status } from '../core/cluster-status.ts';

export const taskFilters = {
  'waiting and running': 'live',
  waiting: ['TASK_QUEUED', 'TASK_BLOCKED'],
  running: ['TASK_RUNNING', 'TASK_STAGING', 'TASK_STARTING', 'TASK_KILLING', 'TASK_UNREACHABLE'],
  all: undefined,
} as const satisfies Record<string, readonly TaskState[] | 'live' | undefined>;
export type TaskFilter = keyof typeof taskFilters;
export type TaskOrder = 'oldest' | 'newest';

export interface TaskQuery {
  readonly filter: TaskFilter;
  readonly order: TaskOrder;
  /** The number of tasks that fit on the screen. */
  readonly limit: number;
}

export interface Sample extends Status {
  readonly atMs: number;
  readonly wallMs: number;
  /** Whether the connection to NATS is up. */
  readonly isConnected: boolean;
  readonly tasks: readonly TaskView[] | undefined;
}

/** Short, because a frame that reports no response is better than a frozen screen. */
const DEADLINE_MS = 1_500;
const options = { deadlineMs: DEADLINE_MS, retryTimeoutMs: 0 };

export async function readSample(connection: Connection, query: TaskQuery): Promise<Sample> {
  const { clock, transport } = connection.ports;
  const [status, tasks] = await Promise.all([
    readStatus(connection, options),
    readTasks(connection, query).catch(ignoreFailure),
  ]);
  return {
    ...status,
    tasks,
    atMs: clock.monotonicMs(),
    wallMs: clock.wallMs(),
    isConnected: transport.isConnected(),
  };
}

/**
 * Waiting tasks come before running ones, because they are usually what the user is looking for.
 */
async function readTasks(connection: Connection, query: TaskQuery): Promise<TaskView[]> {
  const page = async (states: readonly TaskState[] | undefined) => {
    const request = { order: query.order, limit: query.limit, ...(states && { states }) };
    return (await connection.call('task.list', request, options)).tasks;
  };
  const states = taskFilters[query.filter];
  if (states !== 'live') return page(states);
  const pages = await Promise.all([page(taskFilters.waiting), page(taskFilters.running)]);
  return pages.flat().slice(0, query.limit);
}

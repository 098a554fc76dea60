/** The event of a task request that has not become a task. */

import type { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { taskRequests } from '#protocol/tasks/task-api.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import { deriveTaskId, generateId } from '../model/identity.ts';
import type { TaskComponents } from './components.ts';

/**
 * Reports a rejected submission that had no reply subject as an event, under the id that the task
 * would have had.
 */
export function publishRejection(
  framework: TaskComponents,
  input: Readonly<Record<string, unknown>>,
  error: MesozooError,
  owner: string,
  seed: number,
  trace?: TraceContext,
): void {
  const { taskStore, deps } = framework;
  const { clock } = deps.ports;
  const named = taskRequests.submit.shape.name.safeParse(input.name);
  const name = named.success ? named.data : 'refused';
  const { idempotencyKey } = input;
  const taskId =
    typeof idempotencyKey === 'string' && idempotencyKey.length > 0
      ? deriveTaskId(idempotencyKey, owner)
      : generateId(name, { next: () => seed });
  // An existing task with the same key keeps its state; only the second request is rejected.
  const found = taskStore.findIfReadable(taskId as TaskId);
  const existing = found?.isCompacted ? undefined : found;
  const event: TaskEvent = {
    taskId,
    name,
    state: existing?.chart.state ?? 'TASK_ERROR',
    atMs: clock.wallMs(),
    reason: 'REASON_TASK_INVALID',
    message: `${error.code}: ${error.message}`,
  };
  framework.events.publishNow(event, owner, trace);
}

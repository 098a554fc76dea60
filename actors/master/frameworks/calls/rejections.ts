/** Status updates for tasks that the master rejects instead of launching. */
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { TaskReason, TaskState } from '#protocol/tasks/task-states.ts';
import type { Cause } from '../../model/causes.ts';
import type { Framework } from '../../model/framework.ts';

export interface Rejection {
  readonly state: TaskState;
  readonly reason: TaskReason;
  readonly message: string;
  readonly cause?: Cause | undefined;
}

/** An invalid id is echoed in the status, truncated to this length. */
const ID_CHARACTERS_MAX = 4096;

export function rejectAsInvalid(message: string, cause?: Cause): Rejection {
  return { state: 'TASK_ERROR', reason: 'REASON_TASK_INVALID', message, cause };
}

export function rejectAsLost(reason: TaskReason, message: string, cause?: Cause): Rejection {
  return { state: 'TASK_LOST', reason, message, cause };
}

export function toGroupRejection(rejection: Rejection): Rejection {
  if (rejection.state !== 'TASK_ERROR') return rejection;
  return { ...rejection, reason: 'REASON_TASK_GROUP_INVALID' };
}

/**
 * `tasks` are unvalidated input. The master does not store them, so the updates have no uuid and
 * are sent only once.
 */
export function sendRejections(
  framework: Framework,
  tasks: readonly unknown[],
  { cause, ...rejection }: Rejection,
  atMs: number,
): void {
  for (const task of tasks) {
    const [task_id, agent_id] = [readId(task, 'task_id'), readId(task, 'agent_id')];
    if (task_id === undefined) continue;
    const status: TaskStatus = {
      task_id,
      source: 'SOURCE_MASTER',
      timestamp: atMs / 1000,
      ...rejection,
      ...(agent_id && { agent_id }),
    };
    framework.send({ type: 'UPDATE', update: { status } }, cause);
  }
}

function readId(task: unknown, field: string): { readonly value: string } | undefined {
  const value = (task as Record<string, { value?: unknown } | null> | null)?.[field]?.value;
  return typeof value === 'string' ? { value: value.slice(0, ID_CHARACTERS_MAX) } : undefined;
}

/** Tasks that are not launched, and how their framework hears of it. */
import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import type { TaskReason, TaskState } from '../../../../protocol/tasks/task-states.ts';
import type { Cause } from '../causes.ts';
import type { Framework } from '../framework.ts';

export interface Refusal {
  readonly state: TaskState;
  readonly reason: TaskReason;
  readonly message: string;
  readonly cause?: Cause | undefined;
}

/** An id that is refused is told back all the same, up to this length. */
const ID_CHARACTERS_MAX = 4096;

export function invalid(message: string, cause?: Cause): Refusal {
  return { state: 'TASK_ERROR', reason: 'REASON_TASK_INVALID', message, cause };
}

export function lost(reason: TaskReason, message: string, cause?: Cause): Refusal {
  return { state: 'TASK_LOST', reason, message, cause };
}

export function ofGroup(refusal: Refusal): Refusal {
  if (refusal.state !== 'TASK_ERROR') return refusal;
  return { ...refusal, reason: 'REASON_TASK_GROUP_INVALID' };
}

/** `tasks` as they were given. The master does not have them: the updates have no uuid, and are not repeated. */
export function refuseTasks(
  framework: Framework,
  tasks: readonly unknown[],
  { cause, ...refusal }: Refusal,
  atMs: number,
): void {
  for (const task of tasks) {
    const [task_id, agent_id] = [idIn(task, 'task_id'), idIn(task, 'agent_id')];
    if (task_id === undefined) continue;
    const status: TaskStatus = {
      task_id,
      source: 'SOURCE_MASTER',
      timestamp: atMs / 1000,
      ...refusal,
      ...(agent_id && { agent_id }),
    };
    framework.tell({ type: 'UPDATE', update: { status } }, cause);
  }
}

function idIn(task: unknown, field: string): { readonly value: string } | undefined {
  const value = (task as Record<string, { value?: unknown } | null> | null)?.[field]?.value;
  return typeof value === 'string' ? { value: value.slice(0, ID_CHARACTERS_MAX) } : undefined;
}

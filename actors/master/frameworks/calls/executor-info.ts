/**
 * Validates a framework's ExecutorInfo, compares it with the running executor, and converts it to a
 * TaskInfo.
 */

import type { AgentId } from '#protocol/core/ids.ts';
import { type ExecutorInfo, executorInfo } from '#protocol/frameworks/executor-api.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { Launch } from '../../model/launch.ts';
import type { Offer } from '../../model/offer.ts';
import { type Rejection, rejectAsInvalid } from './rejections.ts';
import { findUnreadByDefaultExecutor, findUnreadField } from './unread-fields.ts';

const SHUTDOWN_GRACE = { nanoseconds: 5e9 };

export interface RequestedExecutor {
  readonly executor: ExecutorInfo;
  /** Undefined if no executor with this id runs on the agent. */
  readonly running: Launch | undefined;
}

/** Returns the validated executor, or a rejection. */
export function readExecutor(
  { framework, agentId, role }: Offer,
  input: unknown,
  isGroup: boolean,
): RequestedExecutor | Rejection {
  const parsed = executorInfo.safeParse(input);
  if (!parsed.success) {
    const { path, message } = parsed.error.issues[0]!;
    return rejectAsInvalid(`the field ${['executor', ...path].join('.')} is not valid: ${message}`);
  }
  const unread =
    findUnreadField(input, parsed.data) ??
    (parsed.data.type === 'DEFAULT' ? findUnreadByDefaultExecutor(parsed.data) : undefined);
  if (unread !== undefined) return rejectAsInvalid(`the field executor.${unread}`);
  const { framework_id = { value: framework.id }, ...rest } = parsed.data;
  const executor = { ...rest, framework_id };
  if (framework_id.value !== framework.id)
    return rejectAsInvalid(
      `the task's executor belongs to framework ${framework_id.value}, not to ${framework.id}`,
    );
  if (executor.type === 'DEFAULT' && !isGroup)
    return rejectAsInvalid('a DEFAULT executor runs groups: use LAUNCH_GROUP, or give a command');
  const running = framework.executors.get(agentId)?.get(executor.executor_id.value);
  if (
    running !== undefined &&
    (canonicalize(running.executor!) !== canonicalize(executor) || running.role !== role)
  )
    return rejectAsInvalid(
      `executor ${executor.executor_id.value} already runs on the agent with another description or role: use the same, or another executor_id`,
      { kind: 'executorDiffers' },
    );
  return { executor, running };
}

export function executorToTaskInfo(executor: ExecutorInfo, agentId: AgentId): TaskInfo {
  const { executor_id, name, resources, command, container, shutdown_grace_period } = executor;
  return {
    name: name ?? executor_id.value,
    task_id: executor_id,
    agent_id: { value: agentId },
    resources,
    ...(command && { command }),
    ...(container && { container }),
    kill_policy: { grace_period: shutdown_grace_period ?? SHUTDOWN_GRACE },
  };
}

/**
 * A canonical form: the schema has ordered the fields, and the order of resources is irrelevant.
 */
function canonicalize({ resources, ...rest }: ExecutorInfo): string {
  return JSON.stringify([rest, resources.map((one) => JSON.stringify(one)).sort()]);
}

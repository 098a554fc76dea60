/** An executor as a framework describes it: read, compared with the one that runs, and made a task of. */

import type { AgentId } from '../../../../protocol/core/ids.ts';
import { type ExecutorInfo, executorInfo } from '../../../../protocol/frameworks/executor-api.ts';
import type { TaskInfo } from '../../../../protocol/tasks/spec/task-info.ts';
import { invalid, type Refusal } from '../../frameworks/calls/refusals.ts';
import type { Offer } from '../../frameworks/offers/offers.ts';
import type { Launch } from '../launch.ts';

const SHUTDOWN_GRACE = { nanoseconds: 5e9 };

export interface WantedExecutor {
  readonly executor: ExecutorInfo;
  /** Undefined: the agent has none of this id yet. */
  readonly running: Launch | undefined;
}

/** Or what is wrong with it. */
export function readExecutor(
  { framework, agentId, role }: Offer,
  input: unknown,
  isGroup: boolean,
): WantedExecutor | Refusal {
  const parsed = executorInfo.safeParse(input);
  if (!parsed.success) {
    const { path, message } = parsed.error.issues[0]!;
    return invalid(`the field ${['executor', ...path].join('.')} is not valid: ${message}`);
  }
  const { framework_id = { value: framework.id }, ...rest } = parsed.data;
  const executor = { ...rest, framework_id };
  if (framework_id.value !== framework.id)
    return invalid(
      `its executor is of the framework ${framework_id.value}, not of ${framework.id}`,
    );
  if (executor.type === 'DEFAULT' && !isGroup)
    return invalid('a DEFAULT executor runs groups: use LAUNCH_GROUP, or give a command');
  const running = framework.executors.get(agentId)?.get(executor.executor_id.value);
  if (
    running !== undefined &&
    (textOf(running.executor!) !== textOf(executor) || running.role !== role)
  )
    return invalid(
      `the executor ${executor.executor_id.value} runs there with another description or role: give the same, or another executor_id`,
      { kind: 'executorDiffers' },
    );
  return { executor, running };
}

export function taskOfExecutor(executor: ExecutorInfo, agentId: AgentId): TaskInfo {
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

/** The schema has put the fields in order; that of resources means nothing. */
function textOf({ resources, ...rest }: ExecutorInfo): string {
  return JSON.stringify([rest, resources.map((one) => JSON.stringify(one)).sort()]);
}

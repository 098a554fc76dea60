/** Converts an attempt to Mesos' Task, with the statuses that this agent created. */

import { buildContainerStatus } from '#actors/shared/scheduler/container-status.ts';
import { deriveStatusUuid } from '#actors/shared/scheduler/status-uuid.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { redactTaskSettings } from '#protocol/mesos/redaction.ts';
import { toWireResources } from '#protocol/mesos/resource-format.ts';
import { toWireStatus } from '#protocol/mesos/status-format.ts';
import type { AttemptRecord } from '../../attempts/attempt-history.ts';
import type { ExecutorView } from './executors.ts';

export function getTaskState({ end, updates }: AttemptRecord): Mesos<'TaskState'> {
  return (end ?? updates.at(-1))?.state ?? 'TASK_STAGING';
}

export function taskView(
  record: AttemptRecord,
  executor: ExecutorView,
  agentIp: string | undefined,
): Mesos<'Task'> {
  const { info, membership } = record;
  const statuses = buildStatuses(record, executor.info.executor_id, agentIp);
  return {
    ...redactTaskSettings(info, record.origin?.framework === undefined),
    agent_id: info.agent_id,
    framework_id: executor.framework.id,
    executor_id: membership && executor.info.executor_id,
    state: getTaskState(record),
    resources: toWireResources(info.resources, { allocatedTo: executor.role }),
    statuses,
    status_update_state: statuses.at(-1)?.state,
    status_update_uuid: statuses.at(-1)?.uuid,
  } as Mesos<'Task'>;
}

function buildStatuses(
  record: AttemptRecord,
  executor_id: Mesos<'ExecutorID'>,
  agentIp: string | undefined,
) {
  const { attemptId, membership, info, updates } = record;
  const { pid, container } = updates.findLast((update) => update.pid ?? update.container) ?? {};
  const container_status = buildContainerStatus({ attemptId, membership, agentIp, pid, container });
  const [first] = updates;
  // A fast start is one update on the agent, but its framework sees two statuses.
  const isQuick = first?.state === 'TASK_RUNNING' && !membership?.isCustom;
  const all: typeof updates = isQuick
    ? [{ attemptId, number: 0, state: 'TASK_STARTING', atMs: first.atMs }, ...updates]
    : updates;
  return all.map(({ state, reason, message, signal, details, checks, ...update }, index) =>
    toWireStatus({
      task_id: info.task_id,
      agent_id: info.agent_id,
      executor_id,
      container_status,
      state,
      reason,
      message,
      signal,
      exit_code: update.exitCode,
      labels: details?.labels,
      ...(update.notExecuted && { not_executed: true }),
      source: 'SOURCE_EXECUTOR',
      timestamp: update.atMs / 1000,
      uuid: deriveStatusUuid(attemptId, index + 1),
      healthy: checks?.failures === undefined ? details?.healthy : checks.failures === 0,
    }),
  );
}

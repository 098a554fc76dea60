/** Tasks and executors in the format of the operator API. */

import { getLaunchOwner, type Launch } from '#actors/master/model/launch.ts';
import type { TaskSnapshot } from '#actors/master/model/task-snapshot.ts';
import { buildContainerStatus } from '#actors/shared/scheduler/container-status.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { redactExecutorSettings, redactTaskSettings } from '#protocol/mesos/redaction.ts';
import { toWireResources } from '#protocol/mesos/resource-format.ts';
import { toWireStatus } from '#protocol/mesos/status-format.ts';
import { withRevocableMark } from '#protocol/resources/mesos-resources.ts';

export function taskView(task: TaskSnapshot): Mesos<'Task'> {
  const { info, framework, membership, agentId, role, revocable } = task.launch;
  const resources = revocable === 'lent' ? withRevocableMark(info.resources) : info.resources;
  const statuses = statusViews(task);
  const lastUpdate = statuses.findLast(({ uuid }) => uuid !== undefined);
  const owner = getLaunchOwner(task.launch);
  return {
    ...redactTaskSettings(info, framework.isBundled),
    // Mesos has no other field for the task's owner.
    ...(owner !== LOCAL_USER && { user: info.command?.user ?? owner }),
    framework_id: { value: framework.id },
    executor_id: membership && { value: membership.executorId },
    agent_id: { value: agentId },
    state: statuses.at(-1)?.state ?? task.state,
    resources: toWireResources(resources, { allocatedTo: role }),
    statuses,
    status_update_state: lastUpdate?.state,
    status_update_uuid: lastUpdate?.uuid,
  } as Mesos<'Task'>;
}

/**
 * Fields that are neither persisted nor sent to the bundled framework are reconstructed from the
 * launch.
 */
export function statusViews({ launch, history }: TaskSnapshot): Mesos<'TaskStatus'>[] {
  const { info, framework, membership, checks } = launch;
  const isAware = framework.hasCapability('PARTITION_AWARE');
  let container: ReturnType<typeof buildContainerStatus> | undefined;
  return history.map((past) => {
    const { state, reason } = past;
    const isOfMaster = state === 'TASK_UNREACHABLE' || state === 'TASK_LOST';
    const status = {
      task_id: info.task_id,
      agent_id: { value: launch.agentId as string },
      source: isOfMaster ? ('SOURCE_MASTER' as const) : ('SOURCE_EXECUTOR' as const),
      ...past,
    };
    const hasContainer = status.source === 'SOURCE_EXECUTOR' || state === 'TASK_RUNNING';
    if (hasContainer && status.container_status === undefined) {
      container ??= buildContainerStatus(launch);
      status.container_status = container;
      status.executor_id = membership ? { value: membership.executorId } : info.task_id;
    }
    if (state === 'TASK_RUNNING' && checks?.failures !== undefined)
      status.healthy ??= checks.failures === 0;
    if (reason === 'REASON_FRAMEWORK_REMOVED') status.message = `Framework ${framework.id} removed`;
    if (state === 'TASK_UNREACHABLE' && !isAware) status.state = 'TASK_LOST';
    return toWireStatus(status, isAware) as Mesos<'TaskStatus'>;
  });
}

export function executorView({ executor, framework, role }: Launch): Mesos<'ExecutorInfo'> {
  const { resources } = executor!;
  return {
    ...redactExecutorSettings(executor!),
    framework_id: { value: framework.id },
    resources: toWireResources(resources, { allocatedTo: role }),
  } as Mesos<'ExecutorInfo'>;
}

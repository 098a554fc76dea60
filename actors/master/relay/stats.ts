/** Reports the resource usage of running tasks from the agents' last reports, without a query. */
import { getTaskId } from '#protocol/core/ids.ts';
import { hasPassed } from '#protocol/tasks/check-results.ts';
import type { StatsRequest, TaskStats } from '#protocol/tasks/exec-api.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { ServiceListener } from '../../client/system/service-host.ts';
import type { Agent } from '../model/agent.ts';
import type { Launch } from '../model/launch.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';

interface StatsDeps {
  readonly agents: AgentRegistry;
  readonly catalog: { readonly listener?: Pick<ServiceListener, 'findInstanceIndex'> | undefined };
}

/** `submittedId` is the id of the submitted task that `taskId` names, perhaps by its number. */
export function listTaskStats(
  { agents, catalog }: StatsDeps,
  request: StatsRequest,
  submittedId = request.taskId,
): TaskReplies['stats'] {
  const { taskId, agentId, after = '', limit } = request;
  const launches = [...agents.all()]
    .filter(({ id }) => agentId === undefined || id === agentId)
    .flatMap(({ attempts }) => [...attempts.values()])
    .filter(
      (launch) =>
        launch.attemptId > after &&
        (taskId === undefined || belongsToTask(launch, taskId, submittedId!)),
    )
    .sort((a, b) => (a.attemptId < b.attemptId ? -1 : 1));
  const tasks = launches.slice(0, limit).map((launch) => ({
    ...buildRow(launch, agents.get(launch.agentId)!),
    instance: catalog.listener?.findInstanceIndex(launch.attemptId),
  }));
  return { tasks, more: launches.length > limit };
}

function belongsToTask(launch: Launch, taskId: string, submittedId: string): boolean {
  const id = getLaunchTaskId(launch);
  return (
    id === taskId ||
    (launch.framework.isBundled && [id, id.replace(/_\d+$/, '')].includes(submittedId))
  );
}

export function getLaunchTaskId({ framework, attemptId, info }: Launch): string {
  return framework.isBundled ? getTaskId(attemptId) : info.task_id.value;
}

function buildRow(launch: Launch, agent: Agent): TaskStats {
  const { attemptId, agentId, info, framework, resources, checks } = launch;
  const row = {
    taskId: getLaunchTaskId(launch),
    attemptId,
    name: info.name,
    frameworkId: framework.id,
    agentId,
    booked: { cpus: resources.cpus, memMiB: resources.mem },
    ...(launch.loan !== undefined && { revocable: true as const }),
  };
  if (agent.chart.state !== 'active' || launch.measured === undefined) return row;
  const { attemptId: _, revocable: __, ...used } = launch.measured;
  return {
    ...row,
    used,
    ...(checks?.failures !== undefined && { healthy: checks.failures === 0 }),
    ...(checks?.readiness && { ready: hasPassed(checks.readiness) }),
  };
}

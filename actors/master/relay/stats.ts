/** What running tasks use, from the last word of each agent: nobody is asked for it. */
import { hasPassed } from '../../../protocol/tasks/check-results.ts';
import type { StatsRequest, TaskStats } from '../../../protocol/tasks/exec-api.ts';
import type { TaskReplies } from '../../../protocol/tasks/task-api.ts';
import type { Agent } from '../model/agent.ts';
import { getTaskId, type Launch } from '../model/launch.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';

export function statsOf(agents: AgentRegistry, asked: StatsRequest): TaskReplies['stats'] {
  const { taskId, agentId, after = '', limit } = asked;
  const found = [...agents.all()]
    .filter(({ id }) => agentId === undefined || id === agentId)
    .flatMap(({ attempts }) => [...attempts.values()])
    .filter((launch) => launch.attemptId > after && (taskId === undefined || isOf(launch, taskId)))
    .sort((a, b) => (a.attemptId < b.attemptId ? -1 : 1));
  const tasks = found.slice(0, limit).map((launch) => rowOf(launch, agents.get(launch.agentId)!));
  return { tasks, more: found.length > limit };
}

function isOf(launch: Launch, taskId: string): boolean {
  const own = taskIdOf(launch);
  return own === taskId || (launch.framework.isBundled && own.replace(/_\d+$/, '') === taskId);
}

export function taskIdOf({ framework, attemptId, info }: Launch): string {
  return framework.isBundled ? getTaskId(attemptId) : info.task_id.value;
}

function rowOf(launch: Launch, agent: Agent): TaskStats {
  const { attemptId, agentId, info, framework, resources, checks } = launch;
  const row = {
    taskId: taskIdOf(launch),
    attemptId,
    name: info.name,
    frameworkId: framework.id,
    agentId,
    booked: { cpus: resources.cpus, memMiB: resources.mem },
  };
  if (agent.chart.state !== 'active' || launch.measured === undefined) return row;
  const { attemptId: _, ...used } = launch.measured;
  return {
    ...row,
    used,
    ...(checks?.failures !== undefined && { healthy: checks.failures === 0 }),
    ...(checks?.readiness && { ready: hasPassed(checks.readiness) }),
  };
}

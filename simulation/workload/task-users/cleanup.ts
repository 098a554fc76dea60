/** Ends what the users have left waiting or running on purpose, so that a run can complete. */
import type { AgentEntry } from '#protocol/cluster/agent-api.ts';
import type { StoredTask } from '../../checkers/tasks/stored-task.ts';
import type { CallBody } from '../../records/task-records.ts';
import { ENDLESS_COMMAND } from './submissions.ts';
import type { TaskClient } from './task-client.ts';

/** A late request may undo a command. Endless repetition would hide a command that has no effect. */
const REPETITIONS_MAX = 3;

export class Cleanup {
  /** The leader's latest list. */
  agents: readonly AgentEntry[] | undefined;
  private readonly tasks: ReadonlyMap<string, StoredTask>;
  private readonly counts = new Map<string, number>();

  constructor(tasks: ReadonlyMap<string, StoredTask>) {
    this.tasks = tasks;
  }

  releaseTasks(client: TaskClient): void {
    const call = (endpoint: string, body: CallBody) => {
      const key = `${endpoint} ${JSON.stringify(body)}`;
      const count = this.counts.get(key) ?? 0;
      const onReply = () => void this.counts.set(key, count + 1);
      if (count < REPETITIONS_MAX) client.call(endpoint, body, { onReply });
    };
    for (const task of this.tasks.values()) {
      if (task.hasEnded) continue;
      const { id: taskId, node, request } = task;
      if (request.env.MESOZOO_SCHEDULE) call('cron.remove', { name: request.name });
      if ((node.array ?? node.chart).held) call('task.release', { taskId });
      if (node.state === 'TASK_RUNNING' && node.attempt?.suspendedAtMs !== undefined)
        call('task.suspend', { taskId, suspended: false });
      const victim = this.findTaskToKill(task);
      if (victim?.hasEnded === false && !victim.node.chart.killRequested)
        call('task.kill', { taskId: victim.id });
    }
  }

  undrainAgents(client: TaskClient): void {
    const onReply = (reply: Record<string, unknown>) => {
      this.agents = reply.agents as AgentEntry[];
      // Failing commands can meet on one host by chance. The operator then follows the remedy.
      for (const { agentId, drain, launchProblems } of this.agents)
        if (drain || launchProblems?.some((text) => text.includes('mesozoo agent undrain')))
          client.call('cluster.undrain', { agentId });
    };
    client.call('cluster.agents', {}, { onReply });
  }

  /** An endless task is killed only if no time limit, deadline or lease has to end it. */
  private findTaskToKill(task: StoredTask): StoredTask | undefined {
    const { command, lease } = task.request;
    if (task.array !== undefined || !command!.endsWith(ENDLESS_COMMAND)) return undefined;
    if (lease !== undefined) return this.tasks.get(lease.taskId ?? '');
    const { timeoutSeconds, deadlineAtMs } = { ...task.request, ...task.changes };
    // The time limits of an array's elements would add up to a long run.
    const endsItself = deadlineAtMs || (timeoutSeconds && !task.isArray);
    return endsItself ? undefined : task;
  }
}

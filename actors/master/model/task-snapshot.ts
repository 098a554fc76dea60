/**
 * The view of a launch that the Mesos HTTP endpoints show. It omits the command and the
 * environment.
 */
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { Launch } from './launch.ts';

/** For a status from before a failover, only the state and timestamp are known. */
export type PastStatus = Pick<TaskStatus, 'state' | 'timestamp'> & Partial<TaskStatus>;

type Place = 'attemptId' | 'agentId' | 'membership' | 'container' | 'agentIp' | 'pid';
type Description = 'labels' | 'discovery' | 'container' | 'health_check' | 'kill_policy' | 'limits';

/** A task at one moment. */
export interface TaskSnapshot {
  readonly launch: Pick<
    Launch,
    Place | 'framework' | 'user' | 'role' | 'stagedAtMs' | 'checks' | 'revocable'
  > & {
    readonly info: Pick<TaskInfo, 'name' | 'task_id' | 'resources' | Description> & {
      readonly command?: { readonly user?: string | undefined } | undefined;
    };
  };
  readonly state: TaskState;
  readonly history: readonly PastStatus[];
}

export function snapshotTask(launch: Launch): TaskSnapshot {
  const { history = [], chart } = launch;
  // A launch has no history until its first status.
  const state = history.at(-1)?.state ?? chart.state ?? 'TASK_LOST';
  return { launch, state, history };
}

/**
 * Copies only the shown fields, so that the rest can be garbage-collected. `characters` is the size
 * of the fields that can be large.
 */
export function snapshotCompletedTask(
  launch: Launch,
): TaskSnapshot & { readonly characters: number } {
  const { state, history } = snapshotTask(launch);
  const { name, task_id, resources, labels, discovery, container, health_check } = launch.info;
  let characters =
    jsonLength(labels) + jsonLength(discovery) + jsonLength(container) + jsonLength(health_check);
  for (const status of history) characters += jsonLength(status.labels);
  return {
    state,
    history,
    characters,
    launch: {
      framework: launch.framework,
      attemptId: launch.attemptId,
      agentId: launch.agentId,
      agentIp: launch.agentIp,
      pid: launch.pid,
      membership: launch.membership,
      container: launch.container,
      user: launch.user,
      role: launch.role,
      revocable: launch.revocable,
      stagedAtMs: launch.stagedAtMs,
      info: {
        name,
        task_id,
        resources,
        labels,
        discovery,
        container,
        health_check,
        kill_policy: launch.info.kill_policy,
        limits: launch.info.limits,
        command: { user: launch.info.command?.user },
      },
    },
  };
}

function jsonLength(part: unknown): number {
  return part === undefined ? 0 : JSON.stringify(part).length;
}

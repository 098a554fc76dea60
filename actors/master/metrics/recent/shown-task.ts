/** What Mesos' endpoints show of a launch: neither its command nor its environment. */
import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import type { TaskInfo } from '../../../../protocol/tasks/spec/task-info.ts';
import type { TaskState } from '../../../../protocol/tasks/task-states.ts';
import type { Launch } from '../../launches/launch.ts';

/** Of a status under a former leader only these two are known. */
export type PastStatus = Pick<TaskStatus, 'state' | 'timestamp'> & Partial<TaskStatus>;

type Place = 'attemptId' | 'agentId' | 'membership' | 'container' | 'agentIp' | 'pid';
type Description = 'labels' | 'discovery' | 'container' | 'health_check' | 'kill_policy' | 'limits';

/** A task at one moment. */
export interface ShownTask {
  readonly launch: Pick<Launch, Place | 'framework' | 'user' | 'role' | 'stagedAtMs' | 'checks'> & {
    readonly info: Pick<TaskInfo, 'name' | 'task_id' | 'resources' | Description> & {
      readonly command?: { readonly user?: string | undefined } | undefined;
    };
  };
  readonly state: TaskState;
  readonly history: readonly PastStatus[];
}

export function shownOf(launch: Launch): ShownTask {
  const { history = [], chart } = launch;
  // Earlier versions have kept no history.
  const state = history.at(-1)?.state ?? chart.state ?? 'TASK_LOST';
  return { launch, state, history };
}

/** Lets go of all that is not shown. `characters`: of the parts that can be long. */
export function completedOf(launch: Launch): ShownTask & { readonly characters: number } {
  const { state, history } = shownOf(launch);
  const { name, task_id, resources, labels, discovery, container, health_check } = launch.info;
  let characters = sizeOf(labels) + sizeOf(discovery) + sizeOf(container) + sizeOf(health_check);
  for (const status of history) characters += sizeOf(status.labels);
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

function sizeOf(part: unknown): number {
  return part === undefined ? 0 : JSON.stringify(part).length;
}

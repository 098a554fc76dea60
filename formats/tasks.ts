/** The steps for the records of submitted tasks. */

import type { TaskInfo } from '#protocol/frameworks/framework-api.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { getReservation } from '#protocol/resources/mesos-resources.ts';

/** Release 1.0 has a znode for each launch, and none of the launches in the task's state. */
export interface SeparateLaunch {
  readonly info: TaskInfo;
  readonly chart: { readonly value: string; readonly killRequested: boolean };
  /** The statuses that the task may not have applied, oldest first. */
  readonly pending: readonly TaskStatus[];
  readonly [field: string]: unknown;
}

interface Launched {
  readonly attemptId: string;
  /** Only a rank has a state of its own. */
  readonly state?: string;
}

interface TaskState {
  readonly state: string;
  readonly attempt?: Launched & { readonly ranks?: readonly Launched[] };
  readonly launches?: readonly unknown[];
}

const ENDED_PHASES = ['finished', 'failed', 'killed', 'lost', 'forgotten'];

/**
 * Returns the task's state with the records of its active launches, which are given by attempt id.
 * A state that has such records is newer than any launch's znode.
 */
export function foldLaunches(
  task: TaskState,
  launches: ReadonlyMap<string, SeparateLaunch>,
): TaskState {
  if (task.launches !== undefined || task.attempt === undefined) return task;
  const records = (task.attempt.ranks ?? [task.attempt]).map(
    ({ attemptId, state = task.state }) => {
      const launch = launches.get(attemptId);
      const isActive = launch !== undefined && !ENDED_PHASES.includes(launch.chart.value);
      return isActive ? toRecord(launch, state) : null;
    },
  );
  return records.some(Boolean) ? { ...task, launches: records } : task;
}

function toRecord(launch: SeparateLaunch, taskState: string): object {
  const { info, agentId, resources, user, stagedAtMs, pending, chart, ...fields } = launch;
  return {
    ...fields,
    // The two znodes were written apart. A task learns of its agent's return only from a launch
    // that has missed the agent too.
    phase: taskState === 'TASK_UNREACHABLE' ? 'unreachable' : chart.value,
    killRequested: chart.killRequested || undefined,
    timeLimit: info.max_completion_time,
    reserved: info.resources.some(getReservation) ? info.resources : undefined,
  };
}

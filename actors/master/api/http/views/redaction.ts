/**
 * Redacts other users' tasks and executors for the Mesos endpoints. Owner, resources and times
 * remain visible.
 */

import { getLaunchOwner, type Launch } from '#actors/master/model/launch.ts';
import type { TaskSnapshot } from '#actors/master/model/task-snapshot.ts';
import { type Caller, mayManage } from '#actors/shared/auth/caller.ts';

/** Callers with the same key see the same data, and may share a response. */
export function getViewKey(caller: Caller): string {
  return caller.may('manage') ? '' : caller.name;
}

export function mayInspect(caller: Caller, launch: TaskSnapshot['launch']): boolean {
  return mayManage(caller, getLaunchOwner(launch), launch.role);
}

export function redactTaskFor(caller: Caller, task: TaskSnapshot): TaskSnapshot {
  return mayInspect(caller, task.launch) ? task : redactTask(task);
}

export function redactTask({ launch, state, history }: TaskSnapshot): TaskSnapshot {
  const { name, task_id, resources, limits, kill_policy, command } = launch.info;
  return {
    state,
    launch: {
      ...launch,
      info: { name, task_id, resources, limits, kill_policy, command: { user: command?.user } },
    },
    history: history.map(({ state, timestamp, source, reason, healthy }) => ({
      state,
      timestamp,
      reason,
      healthy,
      ...(source && { source }),
    })),
  };
}

export function redactExecutorFor(caller: Caller, launch: Launch): Launch {
  if (mayInspect(caller, launch)) return launch;
  const { executor_id, name, type, resources } = launch.executor!;
  return { ...launch, executor: { executor_id, name, type, resources } };
}

/** What Mesos' endpoints show of another's tasks and executors: whose they are, what they hold, and since when. */
import { type Caller, mayManage } from '../../../../shared/auth/caller.ts';
import { type Launch, ownerOf } from '../../../launches/launch.ts';
import type { ShownTask } from '../../../metrics/recent/shown-task.ts';

/** Those of the same sight may share an answer. */
export function sightOf(caller: Caller): string {
  return caller.may('manage') ? '' : caller.name;
}

export function mayLookInto(caller: Caller, launch: ShownTask['launch']): boolean {
  return mayManage(caller, ownerOf(launch), launch.role);
}

export function taskFor(caller: Caller, task: ShownTask): ShownTask {
  return mayLookInto(caller, task.launch) ? task : withheld(task);
}

export function withheld({ launch, state, history }: ShownTask): ShownTask {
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

export function executorFor(caller: Caller, launch: Launch): Launch {
  if (mayLookInto(caller, launch)) return launch;
  const { executor_id, name, type, resources } = launch.executor!;
  return { ...launch, executor: { executor_id, name, type, resources } };
}

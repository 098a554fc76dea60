/** What Mesos' endpoints show of another's tasks and executors: whose they are, what they hold, and since when. */
import { type Asker, mayManage } from '../../../../shared/auth/asker.ts';
import { type Launch, ownerOf } from '../../../launches/launch.ts';
import type { ShownTask } from '../../../metrics/recent/shown-task.ts';

/** Those of the same sight may share an answer. */
export function sightOf(asker: Asker): string {
  return asker.may('manage') ? '' : asker.name;
}

export function mayLookInto(asker: Asker, launch: ShownTask['launch']): boolean {
  return mayManage(asker, ownerOf(launch), launch.role);
}

export function taskFor(asker: Asker, task: ShownTask): ShownTask {
  return mayLookInto(asker, task.launch) ? task : withheld(task);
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
      ...{ state, timestamp, reason, healthy },
      ...(source && { source }),
    })),
  };
}

export function executorFor(asker: Asker, launch: Launch): Launch {
  if (mayLookInto(asker, launch)) return launch;
  const { executor_id, name, type, resources } = launch.executor!;
  return { ...launch, executor: { executor_id, name, type, resources } };
}

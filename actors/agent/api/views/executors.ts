/** Attempts as Mesos orders them: a framework has executors, and each task has one, also where here no process stands for it. */

import { DEFAULT_ROLE } from '../../../../protocol/cluster/role-names.ts';
import type { AttemptId } from '../../../../protocol/core/ids.ts';
import type { Mesos } from '../../../../protocol/mesos/messages.ts';
import { resourcesInForm } from '../../../../protocol/mesos/resource-forms.ts';
import { executorSettings } from '../../../../protocol/mesos/shown-settings.ts';
import type { ContainerId } from '../../../../protocol/tasks/spec/container-info.ts';
import { containerIdOf } from '../../../shared/scheduler/container-status.ts';
import type { AttemptRecord } from '../../attempts/chronicle.ts';

/** Orders for its tasks do not describe it. */
const BUNDLED = { id: { value: 'tasks' }, name: 'tasks', user: '' };
/** Of a command in the name of its executor. */
const SHOWN_CHARACTERS = 15;

export type ShownFramework = Mesos<'FrameworkInfo'> & { readonly id: Mesos<'FrameworkID'> };

export interface ShownExecutor {
  readonly framework: ShownFramework;
  readonly info: Mesos<'ExecutorInfo'>;
  readonly containerId: ContainerId;
  readonly role: string;
  /** What runs in its container: a command task or a custom executor. A default executor has nothing. */
  readonly own: AttemptRecord | undefined;
  readonly tasks: readonly AttemptRecord[];
  readonly isLive: boolean;
}

/** In the order of the records. */
export function executorsOf(records: readonly AttemptRecord[]): ShownExecutor[] {
  const groups = Map.groupBy(records, (record) => record.membership?.executor ?? record.attemptId);
  return [...groups].map(([attemptId, members]) => executorOf(attemptId, members));
}

/** Each as its latest launch has described it. */
export function frameworksOf(all: readonly ShownExecutor[]) {
  return [...Map.groupBy(all, ({ framework }) => framework.id.value).values()].map((executors) => ({
    info: executors.at(-1)!.framework,
    executors,
    isLive: executors.some(({ isLive }) => isLive),
  }));
}

/** Its own and those of its live tasks. */
export function resourcesOf({ info, tasks }: ShownExecutor): Mesos<'Resource'>[] {
  const held = tasks.flatMap((task) => (task.end ? [] : task.info.resources));
  return [...(info.resources ?? []), ...resourcesInForm(held)] as Mesos<'Resource'>[];
}

function executorOf(attemptId: AttemptId, members: readonly AttemptRecord[]): ShownExecutor {
  const own = members.find((record) => record.attemptId === attemptId);
  const { origin, program, membership, info: task } = own ?? members.at(-1)!;
  const framework = {
    ...BUNDLED,
    ...(program?.framework_info ?? origin?.framework),
  } as ShownFramework;
  const role = origin?.role ?? DEFAULT_ROLE;
  const described = program?.executor_info ?? origin?.executor;
  const info = {
    ...(described ? executorSettings(described) : own && commandExecutorOf(own)),
    executor_id: { value: membership?.executorId ?? task.task_id.value },
    framework_id: framework.id,
    resources: resourcesInForm(described?.resources ?? [], { allocatedTo: role }),
  } as Mesos<'ExecutorInfo'>;
  return {
    framework,
    info,
    role,
    own,
    containerId: containerIdOf({ attemptId }),
    tasks: members.filter((record) => record.program === undefined),
    isLive: members.some(({ end }) => end === undefined),
  };
}

function commandExecutorOf({ info: { task_id, command, labels }, origin }: AttemptRecord) {
  const shown = {
    name: `Command Executor (Task: ${task_id.value})`,
    source: task_id.value,
    labels,
  };
  // What a submitted task runs is its owner's business.
  if (origin?.framework === undefined) return shown;
  return { ...shown, command, name: `${shown.name} (Command: ${commandText(command)})` };
}

function commandText(command: AttemptRecord['info']['command']): string {
  const { shell, value, arguments: argv = [] } = command!;
  const cut = (text: string) =>
    text.length > SHOWN_CHARACTERS
      ? `${text.slice(0, SHOWN_CHARACTERS - 3).toWellFormed()}...`
      : text;
  if (value === undefined) return 'NO EXECUTABLE';
  return shell ? `sh -c '${cut(value)}'` : `[${cut(`${value}, ${argv.join(', ')}`)}]`;
}

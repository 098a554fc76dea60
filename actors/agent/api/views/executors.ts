/**
 * Groups attempts as Mesos does: a framework has executors, and every task has an executor, even if
 * no such process exists here.
 */

import { deriveContainerId } from '#actors/shared/scheduler/container-status.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { redactExecutorSettings } from '#protocol/mesos/redaction.ts';
import { toWireResources } from '#protocol/mesos/resource-format.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import type { ContainerId } from '#protocol/tasks/spec/container-info.ts';
import type { AttemptRecord } from '../../attempts/attempt-history.ts';

/** Launch messages do not describe the bundled framework. */
const BUNDLED = { id: { value: 'tasks' }, name: 'tasks', user: '' };
/** The number of characters of a command that appear in its executor's name. */
const SHOWN_CHARACTERS = 15;

export type FrameworkView = Mesos<'FrameworkInfo'> & { readonly id: Mesos<'FrameworkID'> };

export interface ExecutorView {
  readonly framework: FrameworkView;
  readonly info: Mesos<'ExecutorInfo'>;
  readonly containerId: ContainerId;
  readonly role: string;
  /**
   * The attempt that runs in the executor's container: a command task or a custom executor.
   * Undefined for a default executor.
   */
  readonly own: AttemptRecord | undefined;
  readonly tasks: readonly AttemptRecord[];
  readonly isLive: boolean;
}

/** Preserves the order of the records. */
export function groupByExecutor(records: readonly AttemptRecord[]): ExecutorView[] {
  const groups = Map.groupBy(records, (record) => record.membership?.executor ?? record.attemptId);
  return [...groups].map(([attemptId, members]) => getExecutor(attemptId, members));
}

/** Each framework's info is taken from its latest launch. */
export function groupByFramework(all: readonly ExecutorView[]) {
  return [...Map.groupBy(all, ({ framework }) => framework.id.value).values()].map((executors) => ({
    info: executors.at(-1)!.framework,
    executors,
    isLive: executors.some(({ isLive }) => isLive),
  }));
}

/** Returns the resources of the executor and its live tasks. */
export function collectResources({ info, tasks }: ExecutorView): Mesos<'Resource'>[] {
  const held = tasks.flatMap((task) => (task.end ? [] : task.info.resources));
  return [...(info.resources ?? []), ...toWireResources(held)] as Mesos<'Resource'>[];
}

function getExecutor(attemptId: AttemptId, members: readonly AttemptRecord[]): ExecutorView {
  const own = members.find((record) => record.attemptId === attemptId);
  // The agent runs no process for a default executor, so one of its tasks describes it. `origin` is
  // absent for a submitted task in the default role, and `origin.framework` for any submitted task.
  const { origin, program, membership, info: task } = own ?? members.at(-1)!;
  const framework = {
    ...BUNDLED,
    ...(program?.framework_info ?? origin?.framework),
  } as FrameworkView;
  const role = origin?.role ?? DEFAULT_ROLE;
  const described = program?.executor_info ?? origin?.executor;
  const info = {
    ...(described ? redactExecutorSettings(described) : own && describeCommandExecutor(own)),
    executor_id: { value: membership?.executorId ?? task.task_id.value },
    framework_id: framework.id,
    resources: toWireResources(described?.resources ?? [], { allocatedTo: role }),
  } as Mesos<'ExecutorInfo'>;
  return {
    framework,
    info,
    role,
    own,
    containerId: deriveContainerId({ attemptId }),
    tasks: members.filter((record) => record.program === undefined),
    isLive: members.some(({ end }) => end === undefined),
  };
}

function describeCommandExecutor({ info: { task_id, command, labels }, origin }: AttemptRecord) {
  const select = {
    name: `Command Executor (Task: ${task_id.value})`,
    source: task_id.value,
    labels,
  };
  // The command of a submitted task is redacted.
  if (origin?.framework === undefined) return select;
  return { ...select, command, name: `${select.name} (Command: ${formatCommand(command)})` };
}

function formatCommand(command: AttemptRecord['info']['command']): string {
  const { shell, value, arguments: argv = [] } = command!;
  const cut = (text: string) =>
    text.length > SHOWN_CHARACTERS
      ? `${text.slice(0, SHOWN_CHARACTERS - 3).toWellFormed()}...`
      : text;
  // A task with an image may leave the program to the image's entry point.
  if (value === undefined) return 'NO EXECUTABLE';
  return shell ? `sh -c '${cut(value)}'` : `[${cut(`${value}, ${argv.join(', ')}`)}]`;
}

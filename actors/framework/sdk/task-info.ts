/** Builds a Mesos `TaskInfo` from a short description that uses the fields of a task request. */

import type { Offer } from '#protocol/frameworks/framework-events.ts';
import { toMesos, withRevocableMark } from '#protocol/resources/mesos-resources.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { LaunchSource } from '#protocol/sources/fields.ts';
import { toContainerInfo } from '#protocol/tasks/spec/container-request.ts';
import type { ExecutionSettings } from '#protocol/tasks/spec/execution-settings.ts';
import { pickProcessSettings } from '#protocol/tasks/spec/process-settings.ts';
import type { DeclaredArtifacts, OutputFiles } from '#protocol/tasks/spec/task-info.ts';
import { toMesosRlimits } from '#protocol/tasks/spec/task-limits.ts';
import { toCommandUri } from '#protocol/tasks/spec/uris.ts';
import type { ProcessLimits } from '#protocol/tasks/task-request.ts';
import { toMesosChecks } from './check-info.ts';
import type { ExecutorInfoInput, TaskInfoInput } from './scheduler.ts';

/** The execution fields of a task request, plus the task's identity and placement. */
export interface TaskDescription extends ExecutionSettings {
  /** Must be unique within the framework. */
  readonly id: string;
  /** A display name. Default: the id. */
  readonly name?: string;
  /** The agent to run on: an offer, or the AgentOffers from which `resources` were allocated. */
  readonly on: Pick<Offer, 'agent_id'>;
  readonly resources: Resources;
  /** The cpus in `resources` are revocable ones. */
  readonly usesRevocableCpus?: boolean;

  /** A custom executor that receives the task and `data` (base64), instead of a command. */
  readonly executor?: ExecutorInfoInput;
  readonly data?: string;
  /** Files for stdout and stderr, instead of those in the sandbox. */
  readonly output?: OutputFiles;
  /** Bundled frameworks only: the encrypted payload, which only agents can open. */
  readonly sealed?: string;
  readonly secretsId?: string;
  /** Used by the `tasks` framework only; see `artifacts` and `inputs` of `TaskInfo`. */
  readonly artifacts?: DeclaredArtifacts;
  readonly inputs?: boolean;
  readonly launchSource?: LaunchSource;

  readonly labels?: Readonly<Record<string, string>>;
}

export function taskInfo(task: TaskDescription): TaskInfoInput {
  const { limits, terminal, killGraceSeconds, timeoutSeconds, timeoutWarning, labels } = task;
  const container = toContainerInfo(task, task.resources.ports);
  const resources = toMesos(task.resources);
  const rlimits = limits && toMesosRlimits(limits);
  return {
    name: task.name ?? task.id,
    task_id: { value: task.id },
    agent_id: task.on.agent_id,
    resources: task.usesRevocableCpus ? withRevocableMark(resources) : resources,
    ...(limits && toMesosLimits(limits)),
    ...(task.executor ? { executor: task.executor } : { command: toCommandInfo(task) }),
    ...(task.data !== undefined && { data: task.data }),
    ...(task.volumes && { volumes: [...task.volumes] }),
    ...((container ?? rlimits ?? terminal) !== undefined && {
      container: {
        ...container,
        ...(rlimits !== undefined && { rlimit_info: { rlimits } }),
        ...(terminal !== undefined && { tty_info: { window_size: terminal } }),
      },
    }),
    ...(killGraceSeconds !== undefined && {
      kill_policy: { grace_period: nanoseconds(killGraceSeconds) },
    }),
    ...(timeoutSeconds !== undefined && { max_completion_time: nanoseconds(timeoutSeconds) }),
    ...(timeoutWarning && {
      completion_warning: {
        signal: timeoutWarning.signal,
        to: timeoutWarning.to,
        before: nanoseconds(timeoutWarning.beforeSeconds),
      },
    }),
    ...toMesosChecks(task, task.resources),
    ...(labels && {
      labels: { labels: Object.entries(labels).map(([key, value]) => ({ key, value })) },
    }),
  };
}

function toCommandInfo(task: TaskDescription): TaskInfoInput['command'] {
  const { command, argv, image, env, user, cwd, stdin, uris } = task;
  const { output, artifacts, inputs, sealed, secretsId, launchSource } = task;
  // With an image, `arguments` does not repeat the program as argv[0].
  // A task with an image may have neither `command` nor `argv`, and then runs the image's own.
  const program =
    argv === undefined
      ? { shell: command !== undefined || image === undefined, value: command ?? '' }
      : { shell: false, value: argv[0] ?? '', arguments: argv.slice(image === undefined ? 0 : 1) };
  const variables = Object.entries(env ?? {}).map(([name, value]) => ({ name, value }));
  return {
    ...program,
    ...(variables.length > 0 && { environment: { variables } }),
    ...(user !== undefined && { user }),
    ...(stdin !== undefined && { input: stdin }),
    ...(cwd !== undefined && { working_directory: cwd }),
    ...(launchSource !== undefined && { source: launchSource }),
    ...pickProcessSettings(task),
    ...(output !== undefined && { output }),
    ...(uris !== undefined && { uris: uris.map(toCommandUri) }),
    ...(artifacts !== undefined && { artifacts }),
    ...(inputs === true && { inputs }),
    ...(sealed !== undefined && { sealed }),
    ...(secretsId !== undefined && { secrets_id: secretsId }),
  };
}

function toMesosLimits({ cpus, mem, processes }: ProcessLimits): Pick<TaskInfoInput, 'limits'> {
  if ((cpus ?? mem ?? processes) === undefined) return {};
  return {
    limits: {
      ...(cpus !== undefined && { cpus: { value: cpus } }),
      ...(mem !== undefined && { mem: { value: mem } }),
      ...(processes !== undefined && { processes: { value: processes } }),
    },
  };
}

export function nanoseconds(seconds: number): { nanoseconds: number } {
  return { nanoseconds: Math.round(seconds * 1e9) };
}

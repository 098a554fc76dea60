/** A task in Mesos' form, from what a person would write down. */

import type { TerminalSize } from '../../../protocol/agents/attachment.ts';
import type { Offer } from '../../../protocol/frameworks/framework-api.ts';
import { toMesos } from '../../../protocol/resources/entries.ts';
import type { Resources } from '../../../protocol/resources/resources.ts';
import {
  type ContainerRequest,
  containerInfoOf,
} from '../../../protocol/tasks/spec/container-request.ts';
import type { CheckRequests } from '../../../protocol/tasks/spec/health.ts';
import type { OutputFiles, Promised } from '../../../protocol/tasks/spec/task-info.ts';
import { commandUriOf, type RequestedUri } from '../../../protocol/tasks/spec/uris.ts';
import type { ProcessLimits, TaskRequest } from '../../../protocol/tasks/task-request.ts';
import { checkInfoOf } from './check-info.ts';
import type { ExecutorInfoInput, TaskInfoInput } from './scheduler.ts';

/** `image`, `sandbox` and `container` are those of a task request. */
export interface TaskDescription extends CheckRequests, Readonly<ContainerRequest> {
  /** Never used before by this framework. */
  readonly id: string;
  /** For people; the id where there is none. */
  readonly name?: string;
  /** Where it is to run: an offer, or the AgentOffers that `resources` were taken from. */
  readonly on: Pick<Offer, 'agent_id'>;
  readonly resources: Resources;
  /** Run by `/bin/sh -c`. Either this or `argv`. */
  readonly command?: string;
  readonly argv?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly user?: string;
  /** The directory in which it starts; without it its sandbox. */
  readonly cwd?: string;
  /** `022` */
  readonly umask?: string;
  /** Fetched into its sandbox before it starts. */
  readonly uris?: readonly RequestedUri[];
  /** Of `mesozoo volume create`, on this agent. */
  readonly volumes?: TaskRequest['volumes'];
  /** In place of a command: the program that is given the task, with `data` (base64). */
  readonly executor?: ExecutorInfoInput;
  readonly data?: string;
  /** Files that it writes to instead of those in its sandbox. */
  readonly output?: OutputFiles;
  /** Of a bundled framework: what agents alone read (actors/shared/auth/seal.ts). */
  readonly sealed?: string;
  readonly secretsId?: string;
  /** Of task requests alone: protocol/tasks/spec/task-info.ts. */
  readonly makes?: Promised;
  readonly inputs?: boolean;
  /** `cpus`, `mem` (MiB) and `processes` of the whole task, or "Infinity"; the others of each of its processes. */
  readonly limits?: ProcessLimits;
  /** Clients attach themselves and write its standard input; else it is empty. */
  readonly stdin?: 'stream';
  /** It runs in a terminal of this size, which clients attach themselves to. */
  readonly terminal?: TerminalSize;
  /** Between SIGTERM and SIGKILL. */
  readonly killGraceSeconds?: number;
  /** From its start; it is killed then. */
  readonly timeoutSeconds?: number;
  /** A signal some seconds before that. */
  readonly timeoutWarning?: TaskRequest['timeoutWarning'];
  readonly labels?: Readonly<Record<string, string>>;
}

export function taskInfo(task: TaskDescription): TaskInfoInput {
  const { limits, terminal, killGraceSeconds, timeoutSeconds, timeoutWarning, labels } = task;
  const container = containerInfoOf(task, task.resources.ports);
  const rlimits = limits && rlimitsOf(limits);
  return {
    name: task.name ?? task.id,
    task_id: { value: task.id },
    agent_id: task.on.agent_id,
    resources: toMesos(task.resources),
    ...(limits && limitsOf(limits)),
    ...(task.executor ? { executor: task.executor } : { command: commandOf(task) }),
    ...(task.data !== undefined && { data: task.data }),
    ...(task.volumes && { volumes: task.volumes }),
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
    ...checkInfoOf(task, task.resources),
    ...(labels && {
      labels: { labels: Object.entries(labels).map(([key, value]) => ({ key, value })) },
    }),
  };
}

function commandOf({
  command,
  argv,
  image,
  env,
  user,
  cwd,
  umask,
  sealed,
  secretsId,
  output,
  makes,
  uris,
  inputs,
  stdin,
}: TaskDescription): TaskInfoInput['command'] {
  // With an image the program is not said again as the first argument.
  const what =
    argv === undefined
      ? { shell: command !== undefined || image === undefined, value: command ?? '' }
      : { shell: false, value: argv[0] ?? '', arguments: argv.slice(image === undefined ? 0 : 1) };
  const variables = Object.entries(env ?? {}).map(([name, value]) => ({ name, value }));
  return {
    ...what,
    ...(variables.length > 0 && { environment: { variables } }),
    ...(user !== undefined && { user }),
    ...(stdin !== undefined && { input: stdin }),
    ...(cwd !== undefined && { working_directory: cwd }),
    ...(umask !== undefined && { umask }),
    ...(output !== undefined && { output }),
    ...(uris !== undefined && { uris: uris.map(commandUriOf) }),
    ...(makes !== undefined && { makes }),
    ...(inputs === true && { inputs }),
    ...(sealed !== undefined && { sealed }),
    ...(secretsId !== undefined && { secrets_id: secretsId }),
  };
}

function limitsOf({ cpus, mem, processes }: ProcessLimits): Pick<TaskInfoInput, 'limits'> {
  if ((cpus ?? mem ?? processes) === undefined) return {};
  return {
    limits: {
      ...(cpus !== undefined && { cpus: { value: cpus } }),
      ...(mem !== undefined && { mem: { value: mem } }),
      ...(processes !== undefined && { processes: { value: processes } }),
    },
  };
}

const MIB = 1024 * 1024;

function rlimitsOf({ openFiles, addressSpaceMiB, fileSizeMiB }: ProcessLimits) {
  if ((openFiles ?? addressSpaceMiB ?? fileSizeMiB) === undefined) return undefined;
  const bound = (type: 'RLMT_NOFILE' | 'RLMT_AS' | 'RLMT_FSIZE', value: number | undefined) =>
    value === undefined ? [] : [{ type, hard: value, soft: value }];
  return [
    ...bound('RLMT_NOFILE', openFiles),
    ...bound('RLMT_AS', addressSpaceMiB && addressSpaceMiB * MIB),
    ...bound('RLMT_FSIZE', fileSizeMiB && fileSizeMiB * MIB),
  ];
}

export function nanoseconds(seconds: number): { nanoseconds: number } {
  return { nanoseconds: Math.round(seconds * 1e9) };
}

/**
 * What the fields of a TaskInfo mean for the process that an agent starts: here alone. What Mesos says of a field holds,
 * where it says something (include/mesos/v1/mesos.proto).
 */

import type { ExecutorName, Membership, Origin } from '../../../protocol/agents/orders.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { ExecutorProgram } from '../../../protocol/frameworks/executor-api.ts';
import { fromMesos } from '../../../protocol/resources/entries.ts';
import { imageOf } from '../../../protocol/tasks/spec/container-info.ts';
import { type TaskInfo, taskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import { SECRET_NAMES_VARIABLE } from '../../../protocol/tasks/spec/task-secrets.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { Brought, Seal } from '../../shared/auth/seal.ts';
import { contained, containerProblem } from '../executors/container.ts';
import { type GivenGpus, withGpus } from '../resources/gpus.ts';
import type { GivenVolume } from '../resources/volumes/given.ts';
import { boundsOf } from './bounds.ts';

/** One attempt as it was ordered: kept in the journal until it is over. */
export interface OrderedTask {
  readonly attemptId: AttemptId;
  readonly info: TaskInfo;
  /** Missing for `local`. */
  readonly owner?: string;
  readonly executor: ExecutorName | 'custom';
  readonly volumes?: readonly GivenVolume[];
  readonly origin?: Origin;
  /** Of a task of a framework: what Mesos tells a command about its place. Its own variables win. */
  readonly mesosVariables?: Readonly<Record<string, string>>;
  readonly membership?: Membership;
  /** It is a custom executor. */
  readonly program?: ExecutorProgram;
  /** As its custom executor gets it; `info` is then the part that concerns the agent. */
  readonly forExecutor?: TaskInfo;
  /** Chosen by the agent; undefined on a machine without GPUs. */
  readonly gpus?: GivenGpus;
}

const isRunnable = ({ command, container }: TaskInfo) =>
  Boolean(command && (command.value || imageOf(container)));
const runnable = taskInfo.refine(isRunnable, {
  path: ['command', 'value'],
  message: 'there is nothing to run',
});

/** What was ordered, with its defaults, or what keeps this version from running it, in words. */
export function readTask(info: unknown, seal: Seal): TaskInfo | { readonly problem: string } {
  const read = runnable.safeParse(info);
  if (read.success) {
    const problem = containerProblem(read.data);
    if (problem !== undefined) return { problem };
    const { sealed, secrets } = read.data.command!;
    return [secrets, sealed].every((text) => text === undefined || seal.open(text) !== undefined)
      ? read.data
      : { problem: 'command.sealed: it was not sealed with the secret of this cluster' };
  }
  const { path, message } = read.error.issues[0]!;
  return { problem: `${path.join('.')}: ${message}` };
}

export function processOf(task: OrderedTask, hostname: string, seal: Seal): LaunchSpec {
  const { attemptId, info, gpus } = task;
  const { user, working_directory: directory, umask, sealed, secrets } = info.command!;
  const hidden = secrets === undefined ? undefined : seal.open(secrets)?.variables;
  const brought = sealed === undefined ? undefined : seal.open(sealed);
  const rlimits = rlimitsOf(info);
  const input = inputOf(info);
  const spec: LaunchSpec = {
    sandbox: attemptId,
    argv: argvOf(info),
    env: environmentOf(task, hostname, brought?.variables, hidden),
    ...(user !== undefined && { user }),
    ...(directory !== undefined && { directory }),
    ...(umask !== undefined && { umask }),
    ...(brought !== undefined && brought.files.length > 0 && { files: filesOf(brought) }),
    bounds: boundsOf(info),
    ...(rlimits !== undefined && { limits: rlimits }),
    ...(input !== undefined && { input }),
  };
  return contained(withGpus(spec, gpus), info);
}

/** They win over its own. */
export function withVariables(info: TaskInfo, more: Readonly<Record<string, string>>): TaskInfo {
  const variables = [
    ...(info.command!.environment?.variables ?? []),
    ...Object.entries(more).map(([name, value]) => ({ name, value })),
  ];
  return { ...info, command: { ...info.command!, environment: { variables } } };
}

/** What clients may write, once they are attached (attachments.ts); undefined: it is empty. */
export function inputOf({ command, container }: TaskInfo): LaunchSpec['input'] {
  return container?.tty_info?.window_size ?? command?.input;
}

/** From the start of the process until it is ended; undefined: as long as it likes. */
export function timeoutMsOf({ max_completion_time }: TaskInfo): number | undefined {
  return max_completion_time && max_completion_time.nanoseconds / 1e6;
}

function filesOf({ files }: Brought): NonNullable<LaunchSpec['files']> {
  return files.map(({ path, dataBase64, executable }) => ({
    path,
    bytes: Buffer.from(dataBase64, 'base64'),
    executable,
  }));
}

/** Without a shell the first argument is argv[0], which the program need not be told. */
function argvOf({ command }: TaskInfo): readonly string[] {
  const { shell, value = '', arguments: argv = [] } = command!;
  return shell ? ['/bin/sh', '-c', value] : [value, ...argv.slice(1)];
}

type Variables = Brought['variables'];

const DEFAULTS = {
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  LANG: 'C.UTF-8',
};

/**
 * What a process says of itself, and of what it alone was given: in a task that takes over its environment it would be
 * wrong. By the few of ours that are left, a task finds the cluster that its submitter has found.
 */
const OF_ANOTHER_PROCESS =
  /^(PWD|OLDPWD|TMPDIR|SHLVL|_|PORT\d+|MESOS_SANDBOX|MESOZOO_(?!(NATS|CA|CLUSTER|CONTEXT|CONFIG)$).*|NODE_CHANNEL_.*|LISTEN_(PID|FDS|FDNAMES)|NOTIFY_SOCKET|WATCHDOG_.*)$/;

/** A task that takes a whole offer has all ports of its agent: more than an environment holds. */
const PORTS_NAMED_MAX = 1000;

/**
 * Nothing of the agent's own environment. What the task asks for wins over the defaults, but not over what says who and
 * where it is, and which ports it has: `PORT0`, `PORT1`, … as the tools of the Mesos world expect them. The port to the
 * processes adds what only it knows: MESOZOO_SANDBOX, MESOS_SANDBOX, and HOME where none is given.
 */
function environmentOf(
  { attemptId, info, mesosVariables, owner }: OrderedTask,
  hostname: string,
  brought: Variables | undefined,
  secrets: Variables | undefined,
): Variables {
  const { task_id, command, resources, container } = info;
  const variables = command?.environment?.variables ?? [];
  const ports = fromMesos(resources)
    .ports.flatMap(([first, last]) =>
      Array.from({ length: last - first + 1 }, (_, index) => first + index),
    )
    .slice(0, PORTS_NAMED_MAX);
  const environment: Record<string, string> = {
    ...(brought && inheritedOf(brought)),
    ...(mesosVariables && inheritedOf(mesosVariables)),
    ...(secrets && { ...secrets, [SECRET_NAMES_VARIABLE]: Object.keys(secrets).join(',') }),
    ...Object.fromEntries(variables.map(({ name, value }) => [name, value ?? ''])),
    HOSTNAME: container?.hostname ?? hostname,
    // Each try of a task that was submitted is a task of its own: people know the first part of its id.
    MESOZOO_TASK_ID: task_id.value === attemptId ? taskOfAttempt(attemptId) : task_id.value,
    MESOZOO_ATTEMPT_ID: attemptId,
    ...(ports.length > 0 && { MESOZOO_PORTS: ports.join(',') }),
    ...Object.fromEntries(ports.map((port, index) => [`PORT${index}`, String(port)])),
    // As whom the commands that it calls ask the door of this machine.
    ...(owner !== undefined && { MESOZOO_OWNER: owner }),
  };
  // An image has its own.
  if (imageOf(container) === undefined)
    for (const [name, value] of Object.entries(DEFAULTS)) environment[name] ??= value;
  return environment;
}

/** The elements of an array all bring the same, which the seal opens once. */
const inherited = new WeakMap<Variables, Variables>();

function inheritedOf(variables: Variables): Variables {
  const kept =
    inherited.get(variables) ??
    Object.fromEntries(
      Object.entries(variables).filter(([name]) => !OF_ANOTHER_PROCESS.test(name)),
    );
  inherited.set(variables, kept);
  return kept;
}

function taskOfAttempt(attemptId: AttemptId): string {
  return attemptId.slice(0, attemptId.indexOf('.'));
}

const MIB = 1024 * 1024;

/** The hard bound, as the soft one is the process's own to change. */
function rlimitsOf({ container }: TaskInfo): LaunchSpec['limits'] {
  const rlimits = container?.rlimit_info?.rlimits ?? [];
  if (rlimits.length === 0) return undefined;
  const bound = (type: string) => {
    const found = rlimits.find((one) => one.type === type);
    return found?.hard ?? found?.soft;
  };
  // What is above all that there is bounds nothing.
  const whole = (value: number | undefined, max: number) =>
    value === undefined || value > max ? undefined : Math.max(1, Math.floor(value));
  const mebibytes = (bytes: number | undefined) => whole(bytes && bytes / MIB, limits.memMiBMax);
  return {
    openFiles: whole(bound('RLMT_NOFILE'), limits.openFilesMax),
    addressSpaceMiB: mebibytes(bound('RLMT_AS')),
    fileSizeMiB: mebibytes(bound('RLMT_FSIZE')),
  };
}

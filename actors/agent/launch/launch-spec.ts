/**
 * Translates a TaskInfo into the LaunchSpec of its process. Fields have the meaning that Mesos
 * documents (include/mesos/v1/mesos.proto).
 */

import { z } from 'zod';
import {
  applyDifference,
  findDifference,
  type Launch,
  OWN_COMMAND_FIELDS,
} from '#protocol/agents/batches.ts';
import { getTaskId } from '#protocol/core/ids.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { listPorts } from '#protocol/resources/resources.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import { pickProcessSettings } from '#protocol/tasks/spec/process-settings.ts';
import { NOT_INHERITABLE, type TaskInfo, taskInfo } from '#protocol/tasks/spec/task-info.ts';
import { fromMesosRlimits } from '#protocol/tasks/spec/task-limits.ts';
import { SECRET_NAMES_VARIABLE } from '#protocol/tasks/spec/task-secrets.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { Seal, TaskPayload } from '../../shared/auth/seal.ts';
import { type Attempt, getInstance, getKillGraceMs } from '../model/attempt.ts';
import { withGpus } from '../model/gpus.ts';
import { type AssignedTask, getTaskAccount } from '../model/task.ts';
import { toCgroupLimits } from './cgroup-limits.ts';
import { validateContainer, withContainer } from './container.ts';
import { withDeclaredImage } from './declared-image.ts';
import { withInstanceHostname } from './instance-hostname.ts';

const isRunnable = ({ command, container }: TaskInfo) =>
  Boolean(command && (command.value || getImage(container)));
const runnable = taskInfo.refine(isRunnable, {
  path: ['command', 'value'],
  message: 'there is nothing to run',
});

/**
 * Validates the TaskInfo of a launch. Returns it with defaults applied, or the validation error.
 */
export function parseTask(info: unknown, seal: Seal): TaskInfo | { readonly error: string } {
  const read = runnable.safeParse(info);
  if (read.success) {
    const error = validateContainer(read.data);
    if (error !== undefined) return { error };
    const { sealed, secrets } = read.data.command!;
    return [secrets, sealed].every((text) => text === undefined || seal.unseal(text) !== undefined)
      ? read.data
      : { error: 'command.sealed: it was not sealed with the secret of this cluster' };
  }
  const { path, message } = read.error.issues[0]!;
  return { error: `${path.join('.')}: ${message}` };
}

const difference = z.object({
  name: taskInfo.shape.name,
  task_id: taskInfo.shape.task_id,
  command: taskInfo.shape.command.unwrap().pick(OWN_COMMAND_FIELDS),
});

/** Like `parseTask`, but validates only once what consecutive launches have in common. */
export class TaskParser {
  private readonly seal: Seal;
  private last: { readonly received: Launch; readonly parsed: Launch } | undefined;

  constructor(seal: Seal) {
    this.seal = seal;
  }

  parse({ attemptId, info }: Launch): ReturnType<typeof parseTask> {
    const received = { attemptId, info };
    const own = this.last && findDifference(this.last.received, received);
    // `own` is undefined for the first launch, and for one that differs from the last in more than
    // its name, its id and a few fields of its command. Such a launch is validated in full.
    const read = own && difference.safeParse(own.info);
    if (read?.success) {
      const similar = applyDifference(this.last!.parsed, { attemptId, info: read.data }).info;
      if (isRunnable(similar)) return similar;
    }
    const parsed = parseTask(info, this.seal);
    if (!('error' in parsed)) this.last = { received, parsed: { attemptId, info: parsed } };
    return parsed;
  }
}

export function buildLaunchSpec(task: AssignedTask, hostname: string, seal: Seal): LaunchSpec {
  const { attemptId, info, gpus } = task;
  const user = getTaskAccount(task);
  const { working_directory: directory, sealed, secrets, source } = info.command!;
  const secretPayload = secrets === undefined ? undefined : seal.unseal(secrets);
  const payload = sealed === undefined ? undefined : seal.unseal(sealed);
  const files = [...(payload?.files ?? []), ...(secretPayload?.files ?? [])];
  const rlimits = fromMesosRlimits(info.container?.rlimit_info?.rlimits);
  const input = getInputKind(info);
  const spec: LaunchSpec = {
    sandbox: attemptId,
    argv: buildArgv(info),
    env: buildEnvironment(task, hostname, payload?.variables, secretPayload?.variables),
    ...(user !== undefined && { user }),
    ...(directory !== undefined && { directory }),
    ...(source && {
      source: { directory: source.directory ?? '.', hasInstall: source.install !== undefined },
    }),
    ...pickProcessSettings(info.command!),
    ...(getInstance({ task }) && { graceMs: getKillGraceMs({ task }) }),
    ...(files.length > 0 && { files: decodeFiles(files) }),
    cgroupLimits: toCgroupLimits(info),
    ...(task.revocable && { isRevocable: true }),
    ...(rlimits !== undefined && { limits: rlimits }),
    ...(input !== undefined && { input }),
  };
  const contained = withInstanceHostname(withContainer(spec, info), task);
  return withGpus(withDeclaredImage(contained, task, payload), gpus);
}

/** Adds environment variables, overriding the task's own. */
export function withVariables(info: TaskInfo, more: Readonly<Record<string, string>>): TaskInfo {
  const variables = [
    ...(info.command!.environment?.variables ?? []),
    ...Object.entries(more).map(([name, value]) => ({ name, value })),
  ];
  return { ...info, command: { ...info.command!, environment: { variables } } };
}

/** Returns the kind of stdin that attached clients can write to. Undefined means empty stdin. */
export function getInputKind({ command, container }: TaskInfo): LaunchSpec['input'] {
  return container?.tty_info?.window_size ?? command?.input;
}

/** Returns the maximum run time from the start of the process, if there is one. */
export function getTimeoutMs({ max_completion_time }: TaskInfo): number | undefined {
  return max_completion_time && max_completion_time.nanoseconds / 1e6;
}

/** Like `getTimeoutMs`, with the latest amendment. */
export function getLimitMs({ amendment, task }: Attempt): number | undefined {
  return amendment === undefined ? getTimeoutMs(task!.info) : amendment.timeoutMs;
}

function decodeFiles(files: TaskPayload['files']): NonNullable<LaunchSpec['files']> {
  return files.map(({ path, dataBase64, executable }) => ({
    path,
    bytes: Buffer.from(dataBase64, 'base64'),
    executable,
  }));
}

/** Without a shell the first argument is argv[0], which is dropped. */
function buildArgv({ command }: TaskInfo): readonly string[] {
  const { shell, value = '', arguments: argv = [] } = command!;
  return shell ? ['/bin/sh', '-c', value] : [value, ...argv.slice(1)];
}

type Variables = TaskPayload['variables'];

const DEFAULTS = {
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  LANG: 'C.UTF-8',
};

/** A task that accepts a whole offer has all ports of its agent, too many for an environment. */
const PORTS_NAMED_MAX = 1000;

/**
 * Builds the environment; nothing is inherited from the agent. The task's variables override the
 * defaults, but not those for its identity, host and ports (`PORT0`, `PORT1`, …, as Mesos tools
 * expect). The Processes port adds MESOZOO_SANDBOX, MESOS_SANDBOX and a default HOME.
 */
function buildEnvironment(
  { attemptId, info, mesosVariables, owner }: AssignedTask,
  hostname: string,
  payload: Variables | undefined,
  secrets: Variables | undefined,
): Variables {
  const { task_id, command, resources, container } = info;
  const variables = command?.environment?.variables ?? [];
  const ports = listPorts(fromMesos(resources).ports).slice(0, PORTS_NAMED_MAX);
  const environment: Record<string, string> = {
    ...(payload && filterInheritable(payload)),
    ...(mesosVariables && filterInheritable(mesosVariables)),
    ...(secrets && { ...secrets, [SECRET_NAMES_VARIABLE]: Object.keys(secrets).join(',') }),
    ...Object.fromEntries(variables.map(({ name, value }) => [name, value ?? ''])),
    HOSTNAME: container?.hostname ?? hostname,
    // To Mesos each attempt of a submitted task is a separate task. Users know it by the prefix of
    // the attempt id.
    MESOZOO_TASK_ID: task_id.value === attemptId ? getTaskId(attemptId) : task_id.value,
    MESOZOO_ATTEMPT_ID: attemptId,
    ...(ports.length > 0 && { MESOZOO_PORTS: ports.join(',') }),
    ...Object.fromEntries(ports.map((port, index) => [`PORT${index}`, String(port)])),
    // The user as whom `mesozoo` commands inside the task log in on this host.
    ...(owner !== undefined && { MESOZOO_OWNER: owner }),
  };
  // The submitter's virtual environment would take the place of the installed one.
  if (command?.source?.install && !variables.some(({ name }) => name === 'VIRTUAL_ENV'))
    delete environment.VIRTUAL_ENV;
  // An image has its own defaults.
  if (getImage(container) === undefined)
    for (const [name, value] of Object.entries(DEFAULTS)) environment[name] ??= value;
  return environment;
}

/** A cache: all elements of an array share one unsealed payload. */
const inherited = new WeakMap<Variables, Variables>();

function filterInheritable(variables: Variables): Variables {
  const kept =
    inherited.get(variables) ??
    Object.fromEntries(Object.entries(variables).filter(([name]) => !NOT_INHERITABLE.test(name)));
  inherited.set(variables, kept);
  return kept;
}

/**
 * Validates tasks and executors with Mesos' rules and messages. Each function returns an error
 * message, or undefined. The kernel performs the checks that depend on the offer or on running
 * tasks; scheduler/events.ts has their messages.
 */

import { limits } from '#protocol/core/limits.ts';
import { writeJson } from '#protocol/mesos/codec/json-writer.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { validateMesosId } from '#protocol/mesos/name-validation.ts';
import { toMesosRole } from '#protocol/mesos/resource-format.ts';
import { normalizeRole } from '#protocol/resources/role-names.ts';
import { sumAmount, validateResourceUsage, validateRevocableMix } from './resources.ts';

type Task = Mesos<'TaskInfo'>;
type Executor = Mesos<'ExecutorInfo'>;
type ValidationError = string | undefined;

export interface Launcher {
  readonly frameworkId: string;
  readonly principal: string | undefined;
  /** The role of the offer, if the offer is outstanding. */
  readonly role: string | undefined;
}

const when = (condition: unknown, error: string): ValidationError =>
  condition ? error : undefined;
const within = (context: string, error: ValidationError): ValidationError =>
  error && `${context}: ${error}`;
const listResources = (...all: (Task | Executor)[]) =>
  all.flatMap(({ resources = [] }) => resources);
const isNegative = (duration?: Mesos<'DurationInfo'>) => (duration?.nanoseconds ?? 0) < 0;

export function validateLaunch(task: Task, launcher: Launcher): ValidationError {
  const { executor, command } = task;
  return (
    validateTask(task, launcher) ??
    when(
      !executor === !command,
      'Task should have at least one (but not both) of CommandInfo or ExecutorInfo present',
    ) ??
    (executor &&
      (validateExecutor(executor, launcher) ??
        when((executor.type ?? 'CUSTOM') !== 'CUSTOM', "'ExecutorInfo.type' must be 'CUSTOM'") ??
        when(!executor.command, "'ExecutorInfo.command' must be set") ??
        validateRevocableMix('Task and its executor mix', listResources(task, executor))))
  );
}

export function validateTaskGroup(
  tasks: readonly Task[],
  executor: Executor,
  launcher: Launcher,
): ValidationError {
  if (tasks.length > limits.tasksPerGroup)
    return `A group has ${limits.tasksPerGroup} tasks at most`;
  for (const task of tasks) {
    const error =
      validateTask(task, launcher) ??
      when(task.container?.type === 'DOCKER', 'Docker ContainerInfo is not supported on the task');
    if (error !== undefined) return `Task '${task.task_id.value}' is invalid: ${error}`;
  }
  const { type, container, executor_id, resources = [] } = executor;
  const text = writeJson('ExecutorInfo', executor);
  const mismatched = tasks.find(
    (task) => task.executor && writeJson('ExecutorInfo', task.executor) !== text,
  );
  const [cpus, mem, disk] = ['cpus', 'mem', 'disk'].map((name) => sumAmount(resources, name));
  const uses = `Executor '${executor_id.value}' uses`;
  return (
    validateExecutor(executor, launcher) ??
    when(type === undefined, "'ExecutorInfo.type' must be set") ??
    when(type === 'UNKNOWN', 'Unknown executor type') ??
    when(container?.type === 'DOCKER', 'Docker ContainerInfo is not supported on the executor') ??
    (mismatched &&
      `The \`ExecutorInfo\` of task '${mismatched.task_id.value}' is different from executor '${executor_id.value}'`) ??
    when(
      (cpus ?? 0) < 0.01,
      `${uses} less CPUs (${cpus ?? 'None'}) than the minimum required (0.01)`,
    ) ??
    when(
      (mem ?? 0) < 32,
      `${uses} less memory (${mem ? `${mem}MB` : 'None'}) than the minimum required (32MB)`,
    ) ??
    when(!disk, `${uses} no disk`) ??
    validateRevocableMix('Task group and executor mix', listResources(...tasks, executor))
  );
}

function validateTask(task: Task, launcher: Launcher): ValidationError {
  const { task_id, kill_policy, max_completion_time, check, health_check, resources } = task;
  return (
    validateMesosId(task_id.value) ??
    when(
      isNegative(kill_policy?.grace_period),
      "Task's 'kill_policy.grace_period' must be non-negative",
    ) ??
    when(isNegative(max_completion_time), "Task's `max_completion_time` must be non-negative") ??
    within('Task uses invalid check', check && validateCheck(check, 'CheckInfo')) ??
    within(
      'Task uses invalid health check',
      health_check && validateCheck(health_check, 'HealthCheck'),
    ) ??
    when(resources === undefined, 'Task uses no resources') ??
    validateCommon('Task', task, launcher) ??
    validateLimits(task)
  );
}

function validateExecutor(executor: Executor, launcher: Launcher): ValidationError {
  const { type, command, executor_id, shutdown_grace_period, framework_id } = executor;
  const { frameworkId } = launcher;
  return (
    when(
      type === 'DEFAULT' && command,
      "'ExecutorInfo.command' must not be set for 'DEFAULT' executor",
    ) ??
    when(
      type === 'CUSTOM' && !command,
      "'ExecutorInfo.command' must be set for 'CUSTOM' executor",
    ) ??
    validateMesosId(executor_id.value) ??
    when(
      isNegative(shutdown_grace_period),
      "ExecutorInfo's 'shutdown_grace_period' must be non-negative",
    ) ??
    when(
      framework_id && framework_id.value !== frameworkId,
      `ExecutorInfo has an invalid FrameworkID (Actual: ${framework_id?.value} vs Expected: ${frameworkId})`,
    ) ??
    validateCommon('Executor', executor, launcher)
  );
}

function validateCommon(
  kind: 'Task' | 'Executor',
  { resources = [], command, container }: Task | Executor,
  { role = '' }: Launcher,
): ValidationError {
  const otherRole = resources
    .map(({ allocation_info }) => allocation_info?.role)
    .find((named) => named && normalizeRole(named) !== role);
  const unset = command?.environment?.variables?.find(
    ({ type, value }) => type !== 'SECRET' && value === undefined,
  );
  return (
    within(`${kind} uses invalid resources`, validateResourceUsage(resources)) ??
    validateRevocableMix(`${kind} mixes`, resources) ??
    (otherRole &&
      `Invalid ${kind.toLowerCase()} resources: They are allocated to '${otherRole}', but were offered to '${toMesosRole(role)}'`) ??
    (unset &&
      `${kind}'s \`CommandInfo\` is invalid: Environment variable '${unset.name}' of type 'VALUE' must have a value set`) ??
    when(
      container?.type === 'DOCKER' && !container.docker,
      `${kind}'s \`ContainerInfo\` is invalid: DockerInfo 'docker' is not set for DOCKER typed ContainerInfo`,
    )
  );
}

function validateCheck(check: Mesos<'CheckInfo' | 'HealthCheck'>, name: string): ValidationError {
  const { type, http } = check;
  const noun = name === 'CheckInfo' ? 'check' : 'health check';
  if (type === undefined) return `${name} must specify 'type'`;
  if (type === 'UNKNOWN') return `'UNKNOWN' is not a valid ${noun} type`;
  const field = type.toLowerCase() as Lowercase<typeof type>;
  if (check[field] === undefined) return `Expecting '${field}' to be set for ${type} ${noun}`;
  if (type === 'HTTP' && http?.path && !http.path.startsWith('/'))
    return `The path '${http.path}' of HTTP ${noun} must start with '/'`;
  const [negative] =
    Object.entries(check).find(([, value]) => typeof value === 'number' && value < 0) ?? [];
  return negative && `Expecting '${negative}' to be non-negative`;
}

function validateLimits({ limits: resourceLimits = {}, resources = [] }: Task): ValidationError {
  for (const [name, { value }] of Object.entries(resourceLimits)) {
    if (name !== 'cpus' && name !== 'mem')
      return "Only cpus and mem may be included in a task's resource limits";
    const noun = name === 'cpus' ? 'CPU' : 'memory';
    const request = sumAmount(resources, name);
    if (request === undefined)
      return `When a ${noun} limit is specified, a ${noun} request must also be specified`;
    if (value < request)
      return `The ${noun.toLowerCase()} limit must be greater than or equal to the ${noun.toLowerCase()} request`;
  }
  return undefined;
}

/** Says why an instance is retired, and why its task has ended. */
import type { EndCause, InstanceEnd } from '#protocol/services/service-views.ts';
import { getParameterValues } from '#protocol/tasks/spec/docker-parameters.ts';
import type { TaskReason } from '#protocol/tasks/task-states.ts';
import { formatExit } from '#protocol/tasks/text/format-result.ts';
import type { InstanceTask } from '../model/contract.ts';
import {
  getDeployment,
  getTargetVersion,
  type Instance,
  MESSAGE_MAX,
  type Service,
  type StopReason,
  type Version,
} from '../model/records.ts';
import type { Deps } from '../store/deps.ts';
import { explainUser } from './user.ts';

const causesByReason: Partial<Record<TaskReason, EndCause>> = {
  REASON_LAUNCH_FAILED: 'launch',
  REASON_CONTAINER_LAUNCH_FAILED: 'launch',
  REASON_TASK_HEALTH_CHECK_STATUS_UPDATED: 'healthCheck',
  REASON_CONTAINER_LIMITATION_MEMORY: 'memory',
  REASON_CONTAINER_LIMITATION_DISK: 'disk',
  REASON_CONTAINER_LIMITATION: 'limit',
  REASON_MAX_COMPLETION_TIME_REACHED: 'limit',
  REASON_CONTAINER_PREEMPTED: 'preemption',
  REASON_AGENT_DRAINING: 'drain',
};

/** Returns why the planner retires the instance. */
export function explainRetirement(
  { serviceHost, tasks }: Deps,
  service: Service,
  { index, version, location, taskId }: Instance,
): StopReason {
  if (!service.chart.isActive) return { cause: 'stop', message: 'the service was stopped' };
  const agent = location && serviceHost.getAgent(location.agentId)?.state;
  if (location && tasks.get(taskId!)?.state === 'TASK_UNREACHABLE')
    return { cause: 'agentLost', message: `the agent ${location.agentId} was unreachable` };
  if (agent === 'draining' || agent === 'pastDrainDeadline')
    return { cause: 'drain', message: `the agent ${location!.agentId} was drained` };
  const { indexes } = service.volatile;
  if (!indexes.includes(index))
    return { cause: 'scale', message: `the service was scaled to ${indexes.length}` };
  const { number } = getTargetVersion(service);
  if (version === number) return { cause: 'replaced', message: 'another instance replaced it' };
  const { cause, chart } = getDeployment(service);
  if (cause === 'rollback' || !chart.isActive)
    return { cause: 'rollback', message: `the service was rolled back to version ${number}` };
  if (cause === 'restart') return { cause, message: 'the service was restarted' };
  return { cause: 'update', message: `the service was updated to version ${number}` };
}

/** Describes the end of the instance's task, which has run or at least was launched. */
export function describeEnd(instance: Instance, task: InstanceTask, nowMs: number): InstanceEnd {
  const { index, version, taskId, stopReason } = instance;
  const { attempt, exitCode, signal } = task;
  return {
    index,
    version,
    taskId: taskId!,
    agentId: attempt?.agentId,
    atMs: Math.round(attempt?.endedAtMs ?? nowMs),
    cause: stopReason?.cause ?? toCause(task),
    exitCode,
    signal,
    killedAfterSeconds: task.killedAfterSeconds,
    message: [stopReason?.message, formatOutcome(task, stopReason !== undefined)]
      .filter(Boolean)
      .join('; ')
      .slice(0, MESSAGE_MAX),
  };
}

export function toCause({ state, reason }: InstanceTask): EndCause {
  const known = reason && causesByReason[reason];
  if (known !== undefined) return known;
  if (state === 'TASK_LOST') return 'agentLost';
  return state === 'TASK_KILLED' ? 'kill' : 'exit';
}

/** Keeps whatever the task's status says beyond the exit code or signal. */
export function formatOutcome(task: InstanceTask, isRetired = false): string {
  const { message, state, reason, signal, killedAfterSeconds } = task;
  const exit = formatExit(task);
  const isOwnExit =
    state === 'TASK_FINISHED' ||
    reason === 'REASON_COMMAND_EXITED' ||
    reason === 'REASON_COMMAND_SIGNALLED';
  const isForced = killedAfterSeconds !== undefined || signal === 'SIGKILL';
  const isPlainStop = isRetired && reason === 'REASON_TASK_KILLED' && !isForced;
  return (isOwnExit || isPlainStop ? (exit ?? message) : (message ?? exit)) ?? state;
}

/** Returns likely causes of a task's own failure. */
export function listFailureHints(
  deps: Deps,
  { owner }: Service,
  version: Version,
  { reason, state }: InstanceTask,
): string[] {
  if (reason !== 'REASON_COMMAND_EXITED' && state !== 'TASK_FINISHED') return [];
  return [explainEntrypoint(version) ?? [], explainUser(deps, version, owner) ?? []].flat();
}

export function explainEntrypoint({ request: { command, container }, image }: Version) {
  if (command === undefined || !image?.declarations.hasEntrypoint) return undefined;
  const [written = container?.entrypoint] = getParameterValues(container?.parameters, 'entrypoint');
  if (written !== undefined) return undefined;
  return "command replaces the image's entry point with /bin/sh: use argv to pass arguments to it";
}

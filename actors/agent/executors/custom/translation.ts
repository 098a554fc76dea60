/** Translates between the executor API and attempts: tasks, environment variables and statuses. */
import type { ExecutorProgram, ExecutorStatus } from '#protocol/frameworks/executor-api.ts';
import { getTaskGraceMs, type TaskInfo, taskInfo } from '#protocol/tasks/spec/task-info.ts';
import { UNLIMITED } from '#protocol/tasks/spec/task-limits.ts';
import { withVariables } from '../../launch/launch-spec.ts';
import type { Status, Verdict } from '../../model/status.ts';
import type { AssignedTask } from '../../model/task.ts';

const MESSAGE_MAX = 2048;
/** How long an executor should wait for a restarting agent. */
export const RECOVERY_TIMEOUT = '15mins';

/**
 * Returns an executor's variables, which in Mesos a command inherits. `endpoint` is the agent's
 * `host:port`, if it serves HTTP.
 */
export function buildMesosVariables(
  { info, membership }: AssignedTask,
  frameworkId: string,
  endpoint: string | undefined,
): Record<string, string> {
  return {
    MESOS_FRAMEWORK_ID: frameworkId,
    MESOS_EXECUTOR_ID: membership?.executorId ?? info.task_id.value,
    MESOS_SLAVE_ID: info.agent_id.value,
    ...(endpoint && { MESOS_SLAVE_PID: `slave(1)@${endpoint}`, MESOS_AGENT_ENDPOINT: endpoint }),
  };
}

/**
 * Turns the task into an executor's process. Its memory limit grows with its tasks, so the agent
 * enforces it instead of a cgroup.
 */
export function toExecutorProcess(
  task: AssignedTask,
  program: ExecutorProgram,
  { endpoint, token }: { readonly endpoint: string; readonly token: string },
): AssignedTask {
  const info = withVariables(task.info, {
    ...buildMesosVariables(task, program.executor_info.framework_id!.value, endpoint),
    MESOS_EXECUTOR_AUTHENTICATION_TOKEN: token,
    MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD: `${getTaskGraceMs(task.info) / 1000}secs`,
    // Regardless of the framework's setting: this agent always checkpoints.
    MESOS_CHECKPOINT: '1',
    MESOS_RECOVERY_TIMEOUT: RECOVERY_TIMEOUT,
    MESOS_SUBSCRIPTION_BACKOFF_MAX: '2secs',
  });
  return { ...task, program, info: { ...info, limits: { mem: { value: UNLIMITED } } } };
}

/** Like `parseTask`, for a task that needs no command. */
export function parseCustomTask(info: unknown): TaskInfo | { readonly error: string } {
  const { data, error } = taskInfo.safeParse(info);
  return data ?? { error: `${error!.issues[0]!.path.join('.')}: ${error!.issues[0]!.message}` };
}

/**
 * The agent only accounts for the task's resources and forwards kills. The executor interprets
 * command, files and checks.
 */
export function toCustomTask(task: AssignedTask): AssignedTask {
  const { name, task_id, agent_id, resources, kill_policy } = task.info;
  const info = { name, task_id, agent_id, resources, kill_policy, command: { shell: true } };
  return { ...task, executor: 'custom', info, forExecutor: task.info };
}

export function translateStatus(reported: ExecutorStatus): Status {
  const { task_id, uuid, state, reason, message, ...details } = reported;
  return {
    state: translateState(state),
    ...(reason !== undefined && { reason }),
    ...(message !== undefined && { message: message.slice(0, MESSAGE_MAX) }),
    details,
  };
}

function translateState(state: ExecutorStatus['state']): Status['state'] {
  // TASK_ERROR is reserved for the master, for a task that was never launched.
  if (state === 'TASK_ERROR') return 'TASK_FAILED';
  return state === 'TASK_DROPPED' || state === 'TASK_GONE' ? 'TASK_LOST' : state;
}

/**
 * Returns the status for the tasks that an executor leaves behind. `end` is the executor's own
 * status, if still known.
 */
export function toOrphanedTaskStatus(end: Status | undefined): Verdict {
  const terminated = 'REASON_EXECUTOR_TERMINATED';
  if (end === undefined || end.state === 'TASK_KILLED')
    return { state: 'TASK_LOST', reason: terminated, message: 'Its executor was shut down' };
  // An executor that has exited with status 0 has no reason, and usually no message. Its remaining
  // tasks fail all the same, because it has not reported their end.
  const { state, reason = terminated, message = 'Command exited with status 0' } = end;
  return {
    state: state === 'TASK_LOST' ? state : 'TASK_FAILED',
    reason: reason.startsWith('REASON_COMMAND_') ? terminated : reason,
    message: `Its executor has ended: ${message}`,
  };
}

export const neverReceived: Status = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_RESTARTED',
  message: 'Its executor resubscribed and does not know the task',
};

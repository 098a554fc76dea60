/** Between the words of custom executors and those of attempts. */
import type {
  ExecutorProgram,
  ExecutorStatus,
} from '../../../../protocol/frameworks/executor-api.ts';
import { graceMsOf, type TaskInfo, taskInfo } from '../../../../protocol/tasks/spec/task-info.ts';
import { UNLIMITED } from '../../../../protocol/tasks/spec/task-limits.ts';
import type { Verdict } from '../../attempts/checkpoint/records.ts';
import type { Status } from '../../attempts/status-updates.ts';
import { type OrderedTask, withVariables } from '../../launch/task-process.ts';

const MESSAGE_MAX = 2048;
/** How long an executor is to wait for an agent that has gone. */
export const RECOVERY_TIMEOUT = '15mins';

/** Of an executor; in Mesos a command inherits them from its own. `endpoint`: `host:port` of the agent, where it has HTTP. */
export function mesosVariablesOf(
  { info, membership }: OrderedTask,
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

/** Its memory grows with its tasks, so the agent watches it (program.ts). */
export function asProgram(
  task: OrderedTask,
  program: ExecutorProgram,
  { endpoint, token }: { readonly endpoint: string; readonly token: string },
): OrderedTask {
  const info = withVariables(task.info, {
    ...mesosVariablesOf(task, program.executor_info.framework_id!.value, endpoint),
    MESOS_EXECUTOR_AUTHENTICATION_TOKEN: token,
    MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD: `${graceMsOf(task.info) / 1000}secs`,
    // Whatever its framework says: an agent of ours finds everything again.
    MESOS_CHECKPOINT: '1',
    MESOS_RECOVERY_TIMEOUT: RECOVERY_TIMEOUT,
    MESOS_SUBSCRIPTION_BACKOFF_MAX: '2secs',
  });
  return { ...task, program, info: { ...info, limits: { mem: { value: UNLIMITED } } } };
}

/** As `readTask`, of one that needs no command. */
export function readCustomTask(info: unknown): TaskInfo | { readonly problem: string } {
  const { data, error } = taskInfo.safeParse(info);
  return data ?? { problem: `${error!.issues[0]!.path.join('.')}: ${error!.issues[0]!.message}` };
}

/** The agent only holds its resources and passes on a kill: command, files and checks are for the executor to read. */
export function asCustomTask(task: OrderedTask): OrderedTask {
  const { name, task_id, agent_id, resources, kill_policy } = task.info;
  const info = { name, task_id, agent_id, resources, kill_policy, command: { shell: true } };
  return { ...task, executor: 'custom', info, forExecutor: task.info };
}

export function statusOf(said: ExecutorStatus): Status {
  const { task_id, uuid, state, reason, message, ...details } = said;
  return {
    state: stateOf(state),
    ...(reason !== undefined && { reason }),
    ...(message !== undefined && { message: message.slice(0, MESSAGE_MAX) }),
    details,
  };
}

function stateOf(state: ExecutorStatus['state']): Status['state'] {
  // TASK_ERROR is the master's word, for a task that was never launched.
  if (state === 'TASK_ERROR') return 'TASK_FAILED';
  return state === 'TASK_DROPPED' || state === 'TASK_GONE' ? 'TASK_LOST' : state;
}

/** Of the tasks that an executor leaves behind; `end` is its own, where that is still known. */
export function endOfTasksAfter(end: Status | undefined): Verdict {
  const terminated = 'REASON_EXECUTOR_TERMINATED';
  if (end === undefined || end.state === 'TASK_KILLED')
    return { state: 'TASK_LOST', reason: terminated, message: 'Its executor was shut down' };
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
  message: 'Its executor has subscribed again, and does not know it',
};

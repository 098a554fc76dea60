/** Mesos' task states, plus TASK_BLOCKED and TASK_QUEUED, which precede TASK_STAGING. */
export const taskStates = [
  'TASK_BLOCKED',
  'TASK_QUEUED',
  'TASK_STAGING',
  'TASK_STARTING',
  'TASK_RUNNING',
  'TASK_KILLING',
  'TASK_UNREACHABLE',
  'TASK_FINISHED',
  'TASK_FAILED',
  'TASK_KILLED',
  'TASK_ERROR',
  'TASK_LOST',
] as const;
export type TaskState = (typeof taskStates)[number];

export const finalTaskStates = [
  'TASK_FINISHED',
  'TASK_FAILED',
  'TASK_KILLED',
  'TASK_ERROR',
  'TASK_LOST',
] as const satisfies readonly TaskState[];
export type FinalTaskState = (typeof finalTaskStates)[number];

export function isFinal(state: TaskState): state is FinalTaskState {
  return (finalTaskStates as readonly TaskState[]).includes(state);
}

/** The reasons for a state change, with Mesos' names where they exist. */
export const taskReasons = [
  'REASON_COMMAND_EXITED',
  'REASON_COMMAND_SIGNALLED',
  'REASON_FUNCTION_FAILED',
  'REASON_LAUNCH_FAILED',
  'REASON_INSUFFICIENT_RESOURCES',
  'REASON_TASK_KILLED',
  'REASON_TASK_KILLED_DURING_LAUNCH',
  'REASON_MAX_COMPLETION_TIME_REACHED',
  'REASON_AGENT_REMOVED',
  'REASON_AGENT_REMOVED_BY_OPERATOR',
  'REASON_AGENT_DISCONNECTED',
  'REASON_AGENT_DRAINING',
  'REASON_AGENT_REREGISTERED',
  'REASON_AGENT_RESTARTED',
  'REASON_DEPENDENCY_FAILED',
  'REASON_EXIT_UNKNOWN',
  'REASON_RESULTS_MISSING',
  'REASON_ATTEMPT_UNKNOWN',
  'REASON_RETRY',
  'REASON_REQUEUED',
  'REASON_DEADLINE_REACHED',
  'REASON_LEASE_ENDED',
  'REASON_RECONCILIATION',
  'REASON_TASK_HEALTH_CHECK_STATUS_UPDATED',
  'REASON_TASK_CHECK_STATUS_UPDATED',
  'REASON_TASK_INVALID',
  'REASON_TASK_GROUP_INVALID',
  'REASON_EXECUTOR_TERMINATED',
  'REASON_EXECUTOR_REGISTRATION_TIMEOUT',
  'REASON_EXECUTOR_REREGISTRATION_TIMEOUT',
  'REASON_TASK_UNKNOWN',
  'REASON_INVALID_OFFERS',
  'REASON_FRAMEWORK_REMOVED',
  'REASON_CONTAINER_PREEMPTED',
  'REASON_CONTAINER_LIMITATION',
  'REASON_CONTAINER_LIMITATION_MEMORY',
  'REASON_CONTAINER_LIMITATION_DISK',
  'REASON_CONTAINER_LAUNCH_FAILED',
] as const;
export type TaskReason = (typeof taskReasons)[number];

/**
 * TASK_LOST with one of these reasons means that the agent rejected the launch, so the attempt
 * never ran.
 */
export const refusalReasons: readonly TaskReason[] = [
  'REASON_INSUFFICIENT_RESOURCES',
  'REASON_AGENT_DRAINING',
];

/** TASK_LOST with one of these reasons means that the attempt's host was removed or restarted. */
export const agentLossReasons: readonly TaskReason[] = [
  'REASON_AGENT_REMOVED',
  'REASON_AGENT_REMOVED_BY_OPERATOR',
  'REASON_AGENT_RESTARTED',
  'REASON_ATTEMPT_UNKNOWN',
  'REASON_EXIT_UNKNOWN',
];

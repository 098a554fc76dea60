/** Converts a task status to Mesos' states, reasons and exit messages. */
import type { TaskStatus } from '../frameworks/framework-events.ts';
import type { TaskReason } from '../tasks/task-states.ts';

export interface WireStatus
  extends Omit<TaskStatus, 'state' | 'reason' | 'exit_code' | 'signal' | 'used' | 'report'> {
  readonly state: string;
  readonly reason?: string | undefined;
  readonly unreachable_time?: { readonly nanoseconds: number };
}

/** Maps mesozoo's reasons to those of Mesos. Null means that Mesos sends no reason. */
const reasons: Readonly<Partial<Record<TaskReason, string | null>>> = {
  REASON_COMMAND_EXITED: null,
  REASON_COMMAND_SIGNALLED: null,
  REASON_TASK_KILLED: null,
  REASON_DEPENDENCY_FAILED: null,
  REASON_RESULTS_MISSING: null,
  REASON_RETRY: null,
  REASON_REQUEUED: null,
  REASON_DEADLINE_REACHED: null,
  REASON_LEASE_ENDED: null,
  REASON_LAUNCH_FAILED: 'REASON_CONTAINER_LAUNCH_FAILED',
  REASON_INSUFFICIENT_RESOURCES: 'REASON_RESOURCES_UNKNOWN',
  REASON_EXIT_UNKNOWN: 'REASON_EXECUTOR_TERMINATED',
  REASON_ATTEMPT_UNKNOWN: 'REASON_RECONCILIATION',
  REASON_TASK_UNKNOWN: 'REASON_RECONCILIATION',
};

/**
 * The state that replaces TASK_LOST for PARTITION_AWARE frameworks. Tasks of an agent that never
 * returned stay TASK_LOST.
 */
const partitionAwareStates: Readonly<Partial<Record<TaskReason, string>>> = {
  REASON_INVALID_OFFERS: 'TASK_DROPPED',
  REASON_INSUFFICIENT_RESOURCES: 'TASK_DROPPED',
  REASON_AGENT_DRAINING: 'TASK_DROPPED',
  REASON_TASK_UNKNOWN: 'TASK_UNKNOWN',
  REASON_AGENT_REMOVED_BY_OPERATOR: 'TASK_GONE_BY_OPERATOR',
  REASON_AGENT_RESTARTED: 'TASK_GONE',
  REASON_ATTEMPT_UNKNOWN: 'TASK_GONE',
  REASON_EXIT_UNKNOWN: 'TASK_GONE',
  REASON_EXECUTOR_TERMINATED: 'TASK_GONE',
  REASON_CONTAINER_PREEMPTED: 'TASK_GONE',
};

/** Reasons that an executor cannot observe itself, so Mesos reports them with SOURCE_AGENT. */
const AGENT_REASONS = /^REASON_(CONTAINER|EXECUTOR|RESOURCES|AGENT_RESTARTED|TASK_KILLED_DURING)/;

/** Signal descriptions from strsignal(3). */
export const signalTexts: Readonly<Record<string, string>> = {
  SIGHUP: 'Hangup',
  SIGINT: 'Interrupt',
  SIGQUIT: 'Quit',
  SIGILL: 'Illegal instruction',
  SIGTRAP: 'Trace/breakpoint trap',
  SIGABRT: 'Aborted',
  SIGBUS: 'Bus error',
  SIGFPE: 'Floating point exception',
  SIGKILL: 'Killed',
  SIGUSR1: 'User defined signal 1',
  SIGSEGV: 'Segmentation fault',
  SIGUSR2: 'User defined signal 2',
  SIGPIPE: 'Broken pipe',
  SIGALRM: 'Alarm clock',
  SIGTERM: 'Terminated',
  SIGXCPU: 'CPU time limit exceeded',
  SIGXFSZ: 'File size limit exceeded',
  SIGSYS: 'Bad system call',
};

export function toWireStatus(status: TaskStatus, isPartitionAware = false): WireStatus {
  const {
    exit_code: code,
    not_executed,
    signal,
    used: _,
    report: __,
    report_truncated: _reportTruncated,
    report_altered: _reportAltered,
    killed_after_seconds: _killedAfterSeconds,
    memory_kill: _memoryKill,
    failed_with_host: _failedWithHost,
    check_timed_out: _checkTimedOut,
    reason: internalReason,
    ...fields
  } = status;
  // Mesos' launcher exits with status 1 if it cannot execute the program.
  const exit_code = not_executed ? 1 : code;
  const mappedReason = internalReason && reasons[internalReason];
  const reason = mappedReason === null ? undefined : (mappedReason ?? internalReason);
  const isFromAgent = fields.source === 'SOURCE_EXECUTOR' && AGENT_REASONS.test(reason ?? '');
  // If the agent has ended the task, as at a memory limit, we keep its message. The exit code or
  // the signal would not tell the cause.
  const message =
    (isFromAgent ? undefined : formatExitMessage(exit_code, signal)) ?? fields.message;
  const partitionAwareState =
    isPartitionAware && fields.state === 'TASK_LOST'
      ? internalReason && partitionAwareStates[internalReason]
      : undefined;
  // In Mesos, the executor sends TASK_KILLING when it starts the kill, so we name it as the source.
  // A status without a `uuid`, such as the answer to a reconciliation, keeps its own.
  const isKilling = fields.state === 'TASK_KILLING' && fields.uuid !== undefined;
  return {
    ...fields,
    state: partitionAwareState ?? fields.state,
    source: isFromAgent ? 'SOURCE_AGENT' : isKilling ? 'SOURCE_EXECUTOR' : fields.source,
    ...(reason !== undefined && { reason }),
    ...(message !== undefined && { message }),
    ...(fields.state === 'TASK_UNREACHABLE' && {
      unreachable_time: { nanoseconds: Math.round(fields.timestamp * 1e9) },
    }),
  };
}

/** Returns undefined if neither the exit code nor the signal is known. */
export function formatExitMessage(exitCode: number | undefined, signal: string | undefined) {
  if (signal !== undefined)
    return `Command terminated with signal ${signalTexts[signal] ?? signal}`;
  return exitCode === undefined ? undefined : `Command exited with status ${exitCode}`;
}

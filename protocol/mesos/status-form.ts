/** A status of a task as Mesos tells it: its states for what is lost, its reasons, and the end of a command in its words. */
import type { TaskStatus } from '../frameworks/framework-events.ts';
import type { TaskReason } from '../tasks/task-states.ts';

export interface ShownStatus
  extends Omit<TaskStatus, 'state' | 'reason' | 'exit_code' | 'signal' | 'used'> {
  readonly state: string;
  readonly reason?: string | undefined;
  readonly unreachable_time?: { readonly nanoseconds: number };
}

/** Reasons of ours that Mesos calls otherwise; null where it gives none. */
const reasons: Readonly<Partial<Record<TaskReason, string | null>>> = {
  REASON_COMMAND_EXITED: null,
  REASON_COMMAND_SIGNALLED: null,
  REASON_TASK_KILLED: null,
  REASON_DEPENDENCY_FAILED: null,
  REASON_RESULTS_MISSING: null,
  REASON_RETRY: null,
  REASON_REQUEUED: null,
  REASON_DEADLINE_REACHED: null,
  REASON_LAUNCH_FAILED: 'REASON_CONTAINER_LAUNCH_FAILED',
  REASON_INSUFFICIENT_RESOURCES: 'REASON_RESOURCES_UNKNOWN',
  REASON_EXIT_UNKNOWN: 'REASON_EXECUTOR_TERMINATED',
  REASON_ATTEMPT_UNKNOWN: 'REASON_RECONCILIATION',
  REASON_TASK_UNKNOWN: 'REASON_RECONCILIATION',
};

/** What TASK_LOST is to those who are PARTITION_AWARE. Of an agent that did not come back nobody knows more. */
const losses: Readonly<Partial<Record<TaskReason, string>>> = {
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

/** What no executor can know of itself. */
const TOLD_BY_AGENT = /^REASON_(CONTAINER|EXECUTOR|RESOURCES|AGENT_RESTARTED|TASK_KILLED_DURING)/;

/** As strsignal(3) has them. */
const signalTexts: Readonly<Record<string, string>> = {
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

export function statusInForm(status: TaskStatus, isPartitionAware = false): ShownStatus {
  const { exit_code: code, not_executed, signal, used: _, reason: ours, ...shown } = status;
  // Mesos' launcher ends so where it cannot execute the program.
  const exit_code = not_executed ? 1 : code;
  const named = ours && reasons[ours];
  const reason = named === null ? undefined : (named ?? ours);
  const isOfAgent = shown.source === 'SOURCE_EXECUTOR' && TOLD_BY_AGENT.test(reason ?? '');
  const message = (isOfAgent ? undefined : endText(exit_code, signal)) ?? shown.message;
  const loss = isPartitionAware && shown.state === 'TASK_LOST' ? ours && losses[ours] : undefined;
  // In Mesos the executor says so when it begins.
  const isKilling = shown.state === 'TASK_KILLING' && shown.uuid !== undefined;
  return {
    ...shown,
    state: loss ?? shown.state,
    source: isOfAgent ? 'SOURCE_AGENT' : isKilling ? 'SOURCE_EXECUTOR' : shown.source,
    ...(reason !== undefined && { reason }),
    ...(message !== undefined && { message }),
    ...(shown.state === 'TASK_UNREACHABLE' && {
      unreachable_time: { nanoseconds: Math.round(shown.timestamp * 1e9) },
    }),
  };
}

/** Undefined where neither is known. */
export function endText(exitCode: number | undefined, signal: string | undefined) {
  if (signal !== undefined)
    return `Command terminated with signal ${signalTexts[signal] ?? signal}`;
  return exitCode === undefined ? undefined : `Command exited with status ${exitCode}`;
}

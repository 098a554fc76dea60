/** One attempt in the agent's memory: what was ordered, what it became, and its chart, which alone knows its state. */

import type { attemptMachine } from '../../../machines/agent/attempt.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { NOTHING, type Resources } from '../../../protocol/resources/resources.ts';
import { graceMsOf } from '../../../protocol/tasks/spec/task-info.ts';
import { exitCodeInWords } from '../../../protocol/tasks/text/end-words.ts';
import type { Lifecycle } from '../../core/lifecycle.ts';
import type { ProcessEnd } from '../../ports/processes.ts';
import type { OrderedTask } from '../launch/task-process.ts';
import type { CheckpointedAttempt, Stopping } from './checkpoint/records.ts';
import type { AttemptChecks } from './checks/attempt-checks.ts';
import type { Status } from './status-updates.ts';

const MIB = 1024 * 1024;

export interface Attempt {
  readonly attemptId: AttemptId;
  /** Undefined where it was refused: it is not run here, and only stands for the update that says so. */
  readonly task: OrderedTask | undefined;
  /** Of the task: see `holds`. */
  readonly resources: Resources;
  readonly lifecycle: Lifecycle<typeof attemptMachine>;
  /** Of a custom executor, from its first task on. */
  allowed?: CheckpointedAttempt['allowed'];
  started?: CheckpointedAttempt['started'];
  /** `saved`: it is on disk. */
  stopping?: Stopping & { readonly saved: boolean };
  /** What its last update says; set before the chart is told of the end. */
  end?: Status;
  /** Of its files, before its process or after it. */
  transfer?: { cancel(): void } | undefined;
  /** Of one that has any, from its start on. */
  checks?: AttemptChecks;
  deadline?: { cancel(): void };
  /** The most memory that was seen in use; undefined for one that was too quick to be looked at. */
  memMiBMax?: number;
}

export function isLive(attempt: Attempt): boolean {
  return !attempt.lifecycle.matches('ended') && !attempt.lifecycle.isDone();
}

/** What it may use: all of it until the last process is gone. */
export function holds(attempt: Attempt): Resources {
  return isLive(attempt) ? attempt.resources : NOTHING;
}

/** Between SIGTERM and SIGKILL, where no order says it. */
export function killGraceMsOf({ task }: Pick<Attempt, 'task'>): number {
  return task === undefined ? 0 : graceMsOf(task.info);
}

/** What its end means, in Mesos' words. */
export function statusOfEnd(
  end: ProcessEnd,
  stopping: Stopping | undefined,
  memMiBSeen = 0,
): Status {
  const { cpuSeconds, memBytesMax = 0, limitation } = end.kind === 'vanished' ? {} : end;
  // The kernel knows the peak of the largest process; what several had together is known only from looks at them.
  const memMiB = Math.max(memMiBSeen, Math.round((memBytesMax / MIB) * 10) / 10);
  const facts = {
    ...(end.kind === 'exited' && { exitCode: end.exitCode }),
    ...(end.kind === 'exited' && end.notExecuted && { notExecuted: true }),
    ...(end.kind === 'signalled' && { signal: end.signal }),
    ...(cpuSeconds !== undefined && {
      used: { cpuSeconds, ...(memMiB > 0 && { memMiB }) },
    }),
  };
  if (stopping?.verdict !== undefined) return { ...stopping.verdict, ...facts };
  if (stopping?.cause === 'timedOut')
    return {
      state: 'TASK_FAILED',
      reason: 'REASON_MAX_COMPLETION_TIME_REACHED',
      message: 'Command ran longer than its timeout',
      ...facts,
    };
  if (stopping !== undefined)
    return {
      state: 'TASK_KILLED',
      reason: 'REASON_TASK_KILLED',
      message:
        stopping.cause === 'agentStops' ? 'The agent was stopped' : `Command ${inWords(end)}`,
      ...facts,
    };
  if (limitation !== undefined && facts.exitCode !== 0)
    return { state: 'TASK_FAILED', ...limitation, ...facts };
  switch (end.kind) {
    case 'exited':
      if (end.exitCode === 0)
        return {
          state: 'TASK_FINISHED',
          ...(limitation && { message: limitation.message }),
          ...facts,
        };
      return {
        state: 'TASK_FAILED',
        reason: 'REASON_COMMAND_EXITED',
        message: `Command ${inWords(end)}`,
        ...facts,
      };
    case 'signalled':
      return {
        state: 'TASK_FAILED',
        reason: 'REASON_COMMAND_SIGNALLED',
        message: `Command ${inWords(end)}`,
        ...facts,
      };
    case 'vanished':
      return {
        state: 'TASK_LOST',
        reason: 'REASON_EXIT_UNKNOWN',
        message: `Command ${inWords(end)}`,
      };
    default:
      return end satisfies never;
  }
}

function inWords(end: ProcessEnd): string {
  switch (end.kind) {
    case 'exited':
      return `exited with status ${exitCodeInWords(end.exitCode)}`;
    case 'signalled':
      return `terminated with signal ${end.signal}`;
    case 'vanished':
      if (end.why !== undefined) return `is gone: ${end.why}`;
      return 'is gone and left no exit status: the machine was restarted, or its supervisor killed';
    default:
      return end satisfies never;
  }
}

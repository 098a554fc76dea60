/**
 * The in-memory record of one attempt. Its statechart (`lifecycle`) says where the attempt is in its
 * life, and what it waits for. The other fields are facts that the chart's actions need, such as the
 * process and the reason for a stop. One of them runs ahead of the chart: an evicted attempt has
 * `stopping` while it is still `running`, until the time that it was given is over.
 */

import type { attemptMachine } from '#machines/agent/attempt.ts';
import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { MIB } from '#protocol/core/units.ts';
import { NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { formatForcedKill } from '#protocol/services/stop-policy.ts';
import { getTaskGraceMs } from '#protocol/tasks/spec/task-info.ts';
import { formatExitCode, withMemoryKill } from '#protocol/tasks/text/format-result.ts';
import type { Lifecycle } from '../../core/lifecycle.ts';
import type { ProcessEnd } from '../../ports/processes.ts';
import type { SourceStep } from '../../ports/sources.ts';
import type { Moment } from './run-time.ts';
import type { Status, Stopping } from './status.ts';
import type { AssignedTask } from './task.ts';

/**
 * An executor's identifier for a started attempt, opaque to all other code. Plain data for the
 * journal, without a field named `failure`.
 */
export type Handle = object;

export type StartRecord = { readonly handle: Handle } & Moment;

/**
 * The peak allocation of a custom executor together with its tasks, in MiB. It never shrinks,
 * because programs seldom release memory.
 */
export interface Allowance {
  readonly mem: number;
  readonly disk: number;
}

/** The master's latest change to a launched attempt. Its time limit replaces that of the task. */
export type Amendment = Pick<MasterMessages['amend'], 'revision' | 'timeoutMs' | 'isSuspended'>;

/** The health and readiness checks of a running attempt. */
export interface RunningChecks {
  /** Returns `status` with the current check results. */
  withResults(status: Status): Status;
  stop(): void;
}

export interface Attempt {
  readonly attemptId: AttemptId;
  /**
   * Undefined if the launch was rejected. The attempt then exists only to deliver its terminal
   * update.
   */
  readonly task: AssignedTask | undefined;
  /** The task's resources, allocated while the attempt is live. None while it waits in a series. */
  resources: Resources;
  readonly lifecycle: Lifecycle<typeof attemptMachine>;
  /** Set for a custom executor once it has had a task. */
  allowed?: Allowance | undefined;
  started?: StartRecord | undefined;
  amendment?: Amendment | undefined;
  /** Set once an attempt that was launched on borrowed cpus (revocable) has got cpus of its own. */
  isPromoted?: boolean | undefined;
  /** Set once the warning signal was sent: the time limit at that moment, or 0 without one. */
  warnedLimitMs?: number | undefined;
  /** Why the master kills the attempt, if not simply on request. Checkpointed with `stopping`. */
  killCause?: MasterMessages['kill']['cause'];
  /** The state of a rank's gang, as of the last kill message. */
  gangState?: MasterMessages['kill']['gang'];
  /**
   * `saved` is true once the stop reason is checkpointed, or else noted in the sandbox. `isFirst`
   * is true if it has replaced no earlier reason.
   */
  stopping?: (Stopping & { readonly saved: boolean; readonly isFirst?: boolean }) | undefined;
  /** Set once an instance has needed SIGKILL: the grace period that it had. Not checkpointed. */
  killedAfterMs?: number;
  /** The terminal status. Set before the statechart receives the event that ends the attempt. */
  end?: Status;
  /** What the copy of its source waits for, or has waited for last. */
  sourceStep?: SourceStep;
  /** A file transfer in progress, before the start or after the exit. */
  transfer?: { cancel(): void } | undefined;
  /** Set at the start if the task has checks. */
  checks?: RunningChecks;
  deadline?: { cancel(): void };
  /** The peak sampled memory. Undefined if the attempt ended before the first sample. */
  memMiBMax?: number;
}

export function isLive(attempt: Attempt): boolean {
  return !attempt.lifecycle.matches('ended') && !attempt.lifecycle.isDone();
}

/** The chart's event for each reason why a checkpointed attempt cannot launch yet. */
const WAIT_EVENTS = {
  'waiting.forPredecessor': 'QUEUED_IN_SERIES',
  'waiting.forLaunchSlot': 'LAUNCH_SLOTS_TAKEN',
  'waiting.forHostReading': 'HOST_READING_DUE',
  'waiting.forRegistration': 'REGISTRATION_DUE',
  'waiting.forGroup': 'GROUP_INCOMPLETE',
} as const;
export type Wait = keyof typeof WAIT_EVENTS;

/** Whether the attempt has neither begun to launch nor ended, and is in `wait` if that is given. */
export function isWaiting({ lifecycle }: Attempt, wait?: Wait): boolean {
  return lifecycle.matches(wait ?? 'waiting');
}

/** Does nothing if the attempt is in this wait already, or has been killed meanwhile. */
export function enterWait(attempt: Attempt, wait: Wait): void {
  if (isWaiting(attempt) && !isWaiting(attempt, wait))
    attempt.lifecycle.send({ type: WAIT_EVENTS[wait] });
}

/** Whether the attempt has started and not ended, and no kill has begun. An eviction may be due. */
export function isUnderWay({ lifecycle, stopping }: Attempt): boolean {
  if (!lifecycle.matches('finalizing')) return lifecycle.matches('running');
  return stopping === undefined || stopping.atAgeMs !== undefined;
}

export function isRevocable({ task, isPromoted }: Attempt): boolean {
  return task?.revocable === true && !isPromoted;
}

/** An attempt keeps its full allocation until its last process has exited. */
export function getAllocation(attempt: Attempt): Resources {
  return isLive(attempt) ? attempt.resources : NOTHING;
}

/**
 * The task's grace period between SIGTERM and SIGKILL, used unless a kill message specifies one.
 */
export function getKillGraceMs({ task }: Pick<Attempt, 'task'>): number {
  return task === undefined ? 0 : getTaskGraceMs(task.info);
}

/** Returns undefined unless the attempt is an instance of a service. */
export function getInstance(
  attempt: Pick<Attempt, 'task'>,
): { service: string; index: string } | undefined {
  const service = getVariable(attempt, 'MESOZOO_SERVICE');
  const index = getVariable(attempt, 'MESOZOO_INSTANCE');
  return service === undefined || index === undefined ? undefined : { service, index };
}

/** Returns a variable that the master has set, outside the encrypted payload. */
export function getVariable({ task }: Pick<Attempt, 'task'>, name: string): string | undefined {
  return task?.info.command?.environment?.variables.find((one) => one.name === name)?.value;
}

/** Whether the attempt is of a submitted task, and neither a service's nor a framework's. */
export function isBatch(attempt: Pick<Attempt, 'task'>): boolean {
  return attempt.task?.prerequisites !== undefined && getInstance(attempt) === undefined;
}

/** Of the instances of services, only a worker keeps a report. */
export function isWorker(attempt: Pick<Attempt, 'task'>): boolean {
  return attempt.task?.info.command?.keepsReport === true && getInstance(attempt) !== undefined;
}

/** Whether the attempt is being stopped, and has had no signal because the reason is still being saved. */
export function awaitsFirstSignal({ stopping }: Attempt): boolean {
  return stopping?.isFirst === true && !stopping.saved;
}

/** Whether a batch attempt is being interrupted. A limit that it has exceeded is no interruption. */
export function isInterrupted(attempt: Attempt): boolean {
  if (!isBatch(attempt) || attempt.stopping === undefined) return false;
  const { cause, verdict } = attempt.stopping;
  return cause !== 'abandoned' && cause !== 'timedOut' && verdict?.state !== 'TASK_FAILED';
}

/** Whether the command has ended by itself, although its attempt was being interrupted. */
export function hasOwnResult(attempt: Attempt, end: ProcessEnd): boolean {
  if (end.kind === 'vanished' || !isInterrupted(attempt)) return false;
  if (awaitsFirstSignal(attempt)) return true;
  // A rank can end because a signal has affected another. The master then takes that rank's result,
  // but one of release 1.5 does so only for an agent's shutdown, and sends no `gangState`.
  const isCheckedByMaster =
    attempt.gangState !== undefined || attempt.stopping!.cause === 'agentShutdown';
  const isAlone = (getVariable(attempt, 'MESOZOO_RANKS') ?? '1') === '1';
  return end.isUnaffected === true && (isAlone || isCheckedByMaster);
}

/** Whether a batch attempt's command has ended by itself, and its results are being stored. */
export function isStoringOwnResult(attempt: Attempt): boolean {
  return (
    isBatch(attempt) && attempt.lifecycle.matches('finalizing') && attempt.stopping === undefined
  );
}

/**
 * Whether the master has abandoned the attempt, so that a later one of its task may run, or have run.
 * It gets only SIGKILL, because a handler that cleans up would remove the later attempt's files.
 */
export function mayBeSuperseded(attempt: Attempt): boolean {
  return attempt.stopping?.cause === 'abandoned' && isBatch(attempt);
}

/** Makes the terminal status of an instance say that it needed SIGKILL. */
export function withForcedKill(status: Status, { killedAfterMs, stopping }: Attempt): Status {
  if (killedAfterMs === undefined) return status;
  const killedAfterSeconds = killedAfterMs / 1000;
  const forced = formatForcedKill(killedAfterSeconds);
  const message =
    stopping?.cause === 'requested'
      ? withMemoryKill(forced, status.memoryKill)
      : `${status.message}; ${forced}`;
  return { ...status, message, killedAfterSeconds };
}

/** Maps a process exit to a Mesos task status. */
export function toTerminalStatus(
  end: ProcessEnd,
  stopping: Stopping | undefined,
  memMiBSeen = 0,
  failsOnOom = false,
): Status {
  // A process has vanished if it left no exit record, as after a reboot. Its usage is unknown then.
  const { cpuSeconds, memBytesMax = 0, limitation } = end.kind === 'vanished' ? {} : end;
  // The kernel reports the peak of the largest process. The peak of all processes together is known
  // only from samples.
  const memMiB = Math.max(memMiBSeen, Math.round((memBytesMax / MIB) * 10) / 10);
  const memoryKill =
    limitation?.reason === 'REASON_CONTAINER_LIMITATION_MEMORY' ? limitation.message : undefined;
  const details = {
    ...(memoryKill !== undefined && { memoryKill }),
    ...(end.kind === 'exited' && { exitCode: end.exitCode }),
    ...(end.kind === 'exited' && end.notExecuted && { notExecuted: true }),
    ...(end.kind === 'signalled' && { signal: end.signal }),
    ...(cpuSeconds !== undefined && {
      used: { cpuSeconds, ...(memMiB > 0 && { memMiB }) },
    }),
  };
  // The kernel may have killed only a child of the task for lack of memory. The task may then hang
  // until a timeout or a user ends it, so the message of such an end names the memory kill too.
  const explain = (message = '') => withMemoryKill(message, memoryKill);
  // A verdict is the status that the agent chose when it stopped the attempt for a reason of its
  // own, such as a failed health check.
  if (stopping?.verdict !== undefined)
    return {
      ...stopping.verdict,
      ...(limitation && { message: explain(stopping.verdict.message) }),
      ...details,
    };
  if (stopping?.cause === 'timedOut')
    return {
      state: 'TASK_FAILED',
      reason: 'REASON_MAX_COMPLETION_TIME_REACHED',
      message: explain('Command ran longer than its timeout'),
      ...details,
    };
  if (stopping !== undefined)
    return {
      state: 'TASK_KILLED',
      reason: 'REASON_TASK_KILLED',
      message: explain(`Command ${formatExit(end)}`),
      ...details,
    };
  // The host's shutdown has signalled the task. That is not the task's failure, so it counts as
  // lost, and may run again.
  if (end.duringShutdown)
    return {
      state: 'TASK_LOST',
      reason: 'REASON_AGENT_RESTARTED',
      message: 'The host was shut down while the task was running',
      // In an orderly shutdown the wrapper records the exit and its time. A crash leaves neither.
      ...(end.kind === 'vanished' && end.atMs === undefined && { hostCrashed: true }),
      ...(details.used && { used: details.used }),
    };
  const { isOfHost: _isOfHost, peakMiB: _peakMiB, ...exceeded } = limitation ?? {};
  // A task can exit with 0 although one of its processes has hit a limit. It then succeeds, unless
  // it has asked to fail after any kill for memory (`failsOnOom`), as a Slurm job does.
  if (limitation !== undefined && details.exitCode !== 0)
    return { state: 'TASK_FAILED', ...exceeded, ...details };
  if (failsOnOom && limitation?.reason === 'REASON_CONTAINER_LIMITATION_MEMORY') {
    // Omit exit code 0, which tools would read as success.
    const { exitCode: _, ...facts } = details;
    return { state: 'TASK_FAILED', ...exceeded, ...facts };
  }
  switch (end.kind) {
    case 'exited':
      // A success would release dependent jobs onto files that may be empty.
      if (end.mayLackFiles) {
        const { exitCode: _, ...facts } = details;
        const message =
          'Command exited with status 0, but the host went down before its files were synced: check them, or retry the task';
        return { state: 'TASK_FAILED', reason: 'REASON_COMMAND_EXITED', message, ...facts };
      }
      if (end.exitCode === 0)
        return {
          state: 'TASK_FINISHED',
          ...(limitation && { message: limitation.message }),
          ...details,
        };
      return {
        state: 'TASK_FAILED',
        reason: 'REASON_COMMAND_EXITED',
        message: `Command ${formatExit(end)}`,
        ...details,
      };
    case 'signalled':
      return {
        state: 'TASK_FAILED',
        reason: 'REASON_COMMAND_SIGNALLED',
        message: `Command ${formatExit(end)}`,
        ...details,
      };
    case 'vanished':
      return {
        state: 'TASK_LOST',
        reason: 'REASON_EXIT_UNKNOWN',
        message: `Command ${formatExit(end)}`,
      };
    default:
      return end satisfies never;
  }
}

function formatExit(end: ProcessEnd): string {
  switch (end.kind) {
    case 'exited':
      return `exited with status ${formatExitCode(end.exitCode)}`;
    case 'signalled':
      return `terminated with signal ${end.signal}`;
    case 'vanished':
      if (end.reason !== undefined) return `is gone: ${end.reason}`;
      return 'is gone and left no exit status: the host was rebooted, or its wrapper process was killed';
    default:
      return end satisfies never;
  }
}

/** Tells a command that has failed beside a fault of its host from one that has failed alone. */
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import type { TaskReason } from '#protocol/tasks/task-states.ts';
import { NOT_EXECUTED, type Processes } from '../../ports/processes.ts';
import { OUTPUT_NOT_OPENED } from '../launch/prelude.ts';
import { type Attempt, isBatch } from '../model/attempt.ts';
import type { Status } from '../model/status.ts';
import { probePrerequisites } from './preparation.ts';

const MESSAGE_MAX = 1024;
/** Has room for the shell's own error, with a long path, before ours. */
const STDERR_READ_BYTES = 16 * 1024;
const COMMAND_FAILURES: readonly (TaskReason | undefined)[] = [
  'REASON_COMMAND_EXITED',
  'REASON_COMMAND_SIGNALLED',
  'REASON_RESULTS_MISSING',
  'REASON_MAX_COMPLETION_TIME_REACHED',
];

export interface HostFailureDeps {
  readonly processes: Pick<Processes, 'probeDirectory' | 'readOutput'>;
  /** Returns why no sandbox can be written now, or could be within the last `periodMs`. */
  findDiskError(periodMs: number): string | undefined;
}

/**
 * Calls `done` with the terminal status, which has `failedWithHost` if the disk was full while the
 * attempt ran, or if the task's account or one of its file systems is away. The call is synchronous
 * unless it probes.
 */
export function checkHostAfterFailure(
  deps: HostFailureDeps,
  attempt: Attempt,
  ageMs: number,
  ended: Status,
  done: (status: Status) => void,
): void {
  const task = attempt.task!;
  // Frameworks and services have their own rules for a restart.
  const mayBeRequeued = isBatch(attempt);
  const status = mayBeRequeued ? withNotExecuted(deps, attempt, ended) : ended;
  const report = (fault?: string) => {
    if (fault === undefined) return done(status);
    const message = `${status.message}; on its host, ${fault}`.slice(0, MESSAGE_MAX);
    done({ ...status, message, failedWithHost: true });
  };
  // A rank is killed when another has failed, perhaps through a step or a peer on this host.
  const isKilledRank =
    attempt.stopping?.cause === 'requested' &&
    task.info.command!.environment?.variables?.some(({ name }) => name === 'MESOZOO_RANK');
  if (!mayBeRequeued || !(isKilledRank || COMMAND_FAILURES.includes(status.reason))) {
    report();
    return;
  }
  // The disk may have room again, because the wrapper has removed this attempt's TMPDIR, or a
  // neighbour's. So we look at the whole time of the attempt.
  const diskError = deps.findDiskError(ageMs);
  if (diskError !== undefined) report(diskError);
  else
    probePrerequisites(deps.processes, task, (obstacle) =>
      report(obstacle && isFaultOfHost(obstacle) ? obstacle.message : undefined),
    );
}

/**
 * Sets `notExecuted` only if the command has certainly not started, because the master then sends
 * the task to another host. A command that has run another task may have printed that
 * task's error. But it cannot write to the sandbox's stderr if it has output files, and otherwise
 * the error names another program.
 */
function withNotExecuted({ processes }: HostFailureDeps, attempt: Attempt, ended: Status): Status {
  const { notExecuted, ...status } = ended;
  const { output, value } = attempt.task!.info.command!;
  const isRedirected = output?.stderr !== undefined;
  if (isRedirected ? status.exitCode !== 1 : !notExecuted) return status;
  const stderr = processes.readOutput(attempt.attemptId, 'stderr', 0, STDERR_READ_BYTES)?.bytes;
  const error = isRedirected ? OUTPUT_NOT_OPENED : `${NOT_EXECUTED}${value}:`;
  return new TextDecoder().decode(stderr).includes(error)
    ? { ...status, notExecuted: true }
    : status;
}

/** A command may delete its own directory, but not its account. */
function isFaultOfHost({ kind, isMissing }: Obstacle): boolean {
  return kind === 'account' || !isMissing;
}

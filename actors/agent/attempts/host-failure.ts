/** Tells a command that has failed beside a fault of its host from one that has failed alone. */
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import type { TaskReason } from '#protocol/tasks/task-states.ts';
import type { Processes } from '../../ports/processes.ts';
import { type Attempt, getInstance } from '../model/attempt.ts';
import type { Status } from '../model/status.ts';
import { probePrerequisites } from './preparation.ts';

const MESSAGE_MAX = 1024;
/** A command takes time to give up, and may free space when it does. */
const DISK_PERIOD_MS = 60_000;
const COMMAND_FAILURES: readonly (TaskReason | undefined)[] = [
  'REASON_COMMAND_EXITED',
  'REASON_COMMAND_SIGNALLED',
  'REASON_RESULTS_MISSING',
];

export interface HostFailureDeps {
  readonly processes: Pick<Processes, 'probeDirectory'>;
  /** Returns why no sandbox can be written now, or could be within the last `periodMs`. */
  findDiskError(periodMs: number): string | undefined;
}

/**
 * Calls `done` with the terminal status, which has `failedWithHost` if the disk is full, or if the
 * task's account or one of its file systems is away. The call is synchronous unless it probes.
 */
export function checkHostAfterFailure(
  deps: HostFailureDeps,
  attempt: Attempt,
  ageMs: number,
  status: Status,
  done: (status: Status) => void,
): void {
  const task = attempt.task!;
  const report = (fault?: string) => {
    if (fault === undefined) return done(status);
    const message = `${status.message}; on its host, ${fault}`.slice(0, MESSAGE_MAX);
    done({ ...status, message, failedWithHost: true });
  };
  // Frameworks and services have their own rules for a restart.
  const mayBeRequeued = task.prerequisites !== undefined && getInstance(attempt) === undefined;
  // A rank is killed when another has failed, perhaps through a step or a peer on this host.
  const isKilledRank =
    attempt.stopping?.cause === 'requested' &&
    task.info.command!.environment?.variables?.some(({ name }) => name === 'MESOZOO_RANK');
  if (!mayBeRequeued || !(isKilledRank || COMMAND_FAILURES.includes(status.reason))) {
    report();
    return;
  }
  const diskError = deps.findDiskError(Math.min(ageMs, DISK_PERIOD_MS));
  if (diskError !== undefined) report(diskError);
  else
    probePrerequisites(deps.processes, task, (obstacle) =>
      report(obstacle && isFaultOfHost(obstacle) ? obstacle.message : undefined),
    );
}

/** A command may delete its own directory, but not its account. */
function isFaultOfHost({ kind, isMissing }: Obstacle): boolean {
  return kind === 'account' || !isMissing;
}

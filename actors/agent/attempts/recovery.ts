/**
 * Agent recovery, as in Mesos: tasks outlive the agent process. A restarted agent replays its
 * checkpoint, reattaches to the processes that still run, and reports its attempts to the master
 * when it registers.
 */
import type { AttemptReport } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { type CheckpointedAttempt, hasEnded, pickStopping } from '../checkpoint/records.ts';
import { type Attempt, enterWait, isRevocable } from '../model/attempt.ts';
import { lostAtStart, lostBeforeReport } from '../model/launch-rejections.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import type { AttemptRunner } from './attempt-runner.ts';
import { returnedFromSeries, type SeriesManager } from './series-manager.ts';

export interface RecoveryDeps {
  readonly updates: StatusUpdateManager;
  readonly runner: AttemptRunner;
  readonly series: SeriesManager;
  readonly bootId: string | undefined;
  /** Creates the attempt with its statechart in `state`, by default the initial one. */
  admit(attemptId: AttemptId, task: AssignedTask | undefined, state?: 'running' | 'ended'): Attempt;
  /** Counts the attempt's resources as allocated. */
  allocate(attempt: Attempt): void;
  /** Creates a status update. */
  report(attempt: Attempt, status: Status): void;
}

export function recoverAttempts(
  checkpoints: Iterable<CheckpointedAttempt>,
  deps: RecoveryDeps,
): void {
  // Custom executors are recovered before their tasks, which may precede them in the journal.
  const rank = ({ task }: CheckpointedAttempt) => (task?.program === undefined ? 1 : 0);
  for (const checkpoint of [...checkpoints].sort((a, b) => rank(a) - rank(b))) {
    const { attemptId, task, updates, lastUpdate } = checkpoint;
    deps.updates.restore(attemptId, updates, lastUpdate);
    // `task` is undefined if the launch was rejected. Only its terminal update is left to deliver.
    if (task === undefined || hasEnded(checkpoint)) recoverEnded(checkpoint, deps);
    else recoverLive(checkpoint, task, deps);
  }
}

function recoverEnded(checkpoint: CheckpointedAttempt, deps: RecoveryDeps): void {
  const { attemptId, task, stopping } = checkpoint;
  const attempt = deps.admit(attemptId, task, 'ended');
  attempt.isPromoted = checkpoint.isPromoted;
  attempt.stopping = stopping && { ...stopping, saved: true };
  // The agent may have crashed before it created the terminal update, or after the acknowledgement.
  if (!hasEnded(checkpoint)) deps.report(attempt, lostBeforeReport);
  else if (checkpoint.updates.length === 0) attempt.lifecycle.send({ type: 'ACKNOWLEDGED' });
  if (stopping?.cause === 'abandoned')
    attempt.lifecycle.trySend({ type: 'ABANDONED', graceMs: stopping.graceMs });
}

function recoverLive(
  checkpoint: CheckpointedAttempt,
  task: AssignedTask,
  deps: RecoveryDeps,
): void {
  const { attemptId, lastUpdate } = checkpoint;
  // The agent may have crashed after it started the process, and before it checkpointed that.
  const started = checkpoint.started ?? deps.runner.findStarted(task);
  const stopping = checkpoint.stopping ?? (started && deps.runner.findNotedStop(task));
  const attempt = deps.admit(attemptId, task, started === undefined ? undefined : 'running');
  attempt.stopping = stopping && { ...stopping, saved: true };
  attempt.started = started;
  attempt.killCause = stopping?.killCause;
  attempt.allowed = checkpoint.allowed;
  attempt.amendment = checkpoint.amendment;
  attempt.isPromoted = checkpoint.isPromoted;
  attempt.warnedLimitMs = checkpoint.warnedLimitMs;
  const isInSeries = task.info.series !== undefined;
  if (started !== undefined || !isInSeries) deps.allocate(attempt);
  if (started !== undefined) {
    if (isInSeries) deps.series.adopt(attempt);
    deps.runner.watch(attempt);
    // The crash came before the update TASK_RUNNING was checkpointed.
    if (lastUpdate === undefined || lastUpdate.state === 'TASK_STARTING')
      deps.report(attempt, deps.runner.getRunningStatus(attempt));
  } else if (stopping === undefined && isInSeries) {
    // It was waiting in a series, and goes back to the master. Starts in a series are checkpointed
    // late. Within the same boot `findStarted` would have found one, so the attempt never ran. A
    // reboot may have lost that evidence, and we must report that it may have run.
    const verdict = task.bootId === deps.bootId ? returnedFromSeries : lostAtStart;
    deps.runner.stop(attempt, 'failed', 0, verdict);
  } else if (stopping === undefined && task.bootId !== undefined && task.bootId !== deps.bootId) {
    // The host went down, and the record of the start may not have reached its disk. If we launched
    // the attempt again, a task that crashes its host at once would do so for ever, uncounted.
    deps.runner.stop(attempt, 'failed', 0, { ...lostAtStart, hostCrashed: true });
  } else if (stopping === undefined) {
    // The master may have given the attempt up while we were away, and launched its task elsewhere.
    // It says so when we register.
    enterWait(attempt, 'waiting.forRegistration');
  }
  // A stop that was under way begins again. But an evicted attempt (`atAgeMs`) keeps the rest of its
  // time, for which `watch` has set the timer.
  if (stopping === undefined || (started !== undefined && stopping.atAgeMs !== undefined)) return;
  const { cause, graceMs } = stopping;
  attempt.lifecycle.send({ type: cause === 'abandoned' ? 'ABANDONED' : 'KILL_REQUESTED', graceMs });
}

/** Returns the state of an attempt that recovery needs, for a compacted journal. */
export function toCheckpoint(attempt: Attempt, updates: StatusUpdateManager): CheckpointedAttempt {
  const { attemptId, task, started, stopping, allowed, amendment } = attempt;
  const lastUpdate = updates.last(attemptId);
  return {
    attemptId,
    task,
    started,
    allowed,
    amendment,
    isPromoted: attempt.isPromoted,
    warnedLimitMs: attempt.warnedLimitMs,
    stopping: stopping && pickStopping(stopping),
    updates: updates.pending(attemptId),
    ...(lastUpdate !== undefined && { lastUpdate }),
  };
}

/** Lists the attempts for a `register` message, except those that the master has abandoned. */
export function buildAttemptReports(
  attempts: Iterable<Attempt>,
  updates: StatusUpdateManager,
): AttemptReport[] {
  return [...attempts]
    .filter(({ stopping }) => stopping?.cause !== 'abandoned')
    .map((attempt) => ({
      attemptId: attempt.attemptId,
      state: updates.last(attempt.attemptId)?.state ?? 'TASK_STAGING',
      resources: attempt.resources,
      ...(isRevocable(attempt) && { revocable: true }),
      unacknowledged: updates.unacknowledged(attempt.attemptId),
    }));
}

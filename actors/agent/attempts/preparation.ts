/**
 * Follows a launch until its command starts. If the launch fails or is slow, the task's
 * prerequisites are probed, and an obstacle turns the launch into a rejection
 * (docs/design/scheduling.md#prerequisites-of-a-launch).
 */

import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import { encodeAccount } from '#protocol/auth/accounts.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { LaunchFailure, Processes } from '../../ports/processes.ts';
import { rejectedAtShutdown, toLaunchStatus, unprepared } from '../model/launch-rejections.ts';
import type { Status } from '../model/status.ts';
import { type AssignedTask, getTaskAccount } from '../model/task.ts';

const PROBE_INTERVAL_MS = 5_000;

export interface PreparationDeps {
  readonly clock: Clock;
  readonly processes: Pick<Processes, 'probeDirectory' | 'abandon'>;
  checkHealth(task: AssignedTask): Status | undefined;
}

export class Preparation {
  private readonly deps: PreparationDeps;
  private readonly task: AssignedTask;
  /** Undefined once the launch has started or ended. */
  private onEnded: ((status: Status) => void) | undefined;
  private timer: Timer | undefined;
  private hasFailed = false;
  /** The status of a launch that is being given up. Its command may still win the race and start. */
  private rejection: Status | undefined;

  constructor(deps: PreparationDeps, task: AssignedTask, onEnded: (status: Status) => void) {
    this.deps = deps;
    this.task = task;
    this.onEnded = onEnded;
    if (task.prerequisites?.length) this.probeLater();
  }

  close(): void {
    this.timer?.cancel();
    this.onEnded = undefined;
  }

  /**
   * A launch can fail through its own fault or through this host's, for example if a file system is
   * not mounted here. Only the second kind may be tried elsewhere without counting as a failure. So
   * unless the cause is known already, we probe the prerequisites before we report anything.
   */
  onFailed(failure: LaunchFailure): void {
    const { task, deps } = this;
    this.hasFailed = true;
    const status = toLaunchStatus(failure);
    if (this.rejection !== undefined || task.prerequisites === undefined || failure.duringShutdown)
      this.end(this.rejection ?? status);
    else if (failure.obstacle !== undefined) this.end(unprepared(failure.obstacle));
    else {
      const unhealthy = deps.checkHealth(task);
      this.probe((obstacle) => this.end(unhealthy ?? (obstacle ? unprepared(obstacle) : status)));
    }
  }

  /** Ends the launch with this status, unless its command has started. */
  giveUp(rejection = rejectedAtShutdown): void {
    // Only a submitted task has prerequisites, such as its working directory. A framework's task
    // has none: as in Mesos, its launch succeeds or fails, and is never turned into a rejection.
    if (this.task.prerequisites === undefined) return;
    this.rejection = rejection;
    // A failed launch waits only for its probe. Any other is asked to fail, and `onFailed` ends it.
    if (this.hasFailed) this.end(rejection);
    else this.deps.processes.abandon?.(this.task.attemptId, true);
  }

  private probeLater(): void {
    this.timer = this.deps.clock.after(PROBE_INTERVAL_MS, () =>
      this.probe((obstacle) => {
        this.probeLater();
        if (obstacle !== undefined) this.giveUp(unprepared(obstacle));
      }),
    );
  }

  private probe(done: (obstacle?: Obstacle) => void): void {
    probePrerequisites(this.deps.processes, this.task, (obstacle) => {
      // The command may have started, or the launch ended, while the probe ran.
      if (this.onEnded !== undefined) done(obstacle);
    });
  }

  private end(status: Status): void {
    const { onEnded } = this;
    this.close();
    onEnded?.(status);
  }
}

/** Calls `done` with the first obstacle, or when all probes have succeeded. */
export function probePrerequisites(
  processes: Pick<Processes, 'probeDirectory'>,
  task: AssignedTask,
  done: (obstacle?: Obstacle) => void,
): void {
  const { prerequisites = [] } = task;
  const { account, isUid } = encodeAccount(getTaskAccount(task));
  let remaining = prerequisites.length;
  if (remaining === 0) done();
  for (const one of prerequisites)
    processes.probeDirectory({ ...one, account, isUid }, ({ obstacle }) => {
      // An earlier probe has found an obstacle, and `done` has been called.
      if (remaining === 0) return;
      remaining = obstacle === undefined ? remaining - 1 : 0;
      if (remaining === 0) done(obstacle);
    });
}

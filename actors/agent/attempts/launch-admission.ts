/** Decides whether the agent accepts the launch of an attempt that it does not have yet. */

import type { MasterMessages } from '#protocol/agents/messages.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { contains } from '#protocol/resources/resources.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import { parseCustomTask } from '../executors/custom/translation.ts';
import { TaskParser } from '../launch/launch-spec.ts';
import { isBatch } from '../model/attempt.ts';
import {
  alreadyLaunched,
  formatResources,
  insufficientResources,
  invalidTask,
  rejectedAtShutdown,
  secretsLost,
} from '../model/launch-rejections.ts';
import type { Uptime } from '../model/run-time.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import type { AttemptManager } from './attempt-manager.ts';
import type { UnreadResults } from './unread-results.ts';

export interface AdmissionDeps {
  readonly seal: Seal;
  readonly uptime?: (() => Uptime) | undefined;
  /** Adds the account and GPUs to the task, or returns the status that rejects it. */
  assignResources(task: AssignedTask, message: MasterMessages['launch']): AssignedTask | Status;
  /** Returns why a revocable task cannot run here. */
  findLendingObstacle(task: AssignedTask): string | undefined;
}

export class LaunchAdmission {
  /** The launches that were invalid or did not fit, since the process started. */
  launchesRejected = 0;
  /** The agent is shutting down. */
  isClosed = false;
  private readonly deps: AdmissionDeps;
  private readonly attempts: AttemptManager;
  private readonly unread: UnreadResults;
  private readonly parser: TaskParser;

  constructor(deps: AdmissionDeps, attempts: AttemptManager, unread: UnreadResults) {
    this.deps = deps;
    this.attempts = attempts;
    this.unread = unread;
    this.parser = new TaskParser(deps.seal);
  }

  /** Returns the task to run, the status that rejects it, or undefined if the launch must wait. */
  decide(message: MasterMessages['launch']): AssignedTask | Status | undefined {
    const { attemptId } = message;
    // A tombstone is the id of an attempt that has ended and was removed, or that the master has
    // abandoned before its launch arrived. A late copy of the launch must not run it.
    if (this.attempts.hasTombstone(attemptId)) return alreadyLaunched;
    const verdict = this.unread.checkLaunch(attemptId);
    if (verdict === 'reject')
      return insufficientResources('an earlier attempt had not been reported yet');
    if (verdict !== undefined) return undefined;
    const task = this.assign(message);
    if (task !== undefined && 'state' in task) this.launchesRejected += 1;
    return task;
  }

  private assign(message: MasterMessages['launch']): AssignedTask | Status | undefined {
    const { attemptId, info, executor, origin, revocable, prerequisites } = message;
    const { hooks } = this.attempts;
    const parsed = message.membership?.isCustom
      ? parseCustomTask(info)
      : this.parser.parse(message);
    if ('error' in parsed) return invalidTask(parsed.error);
    const decorated = hooks.decorate(
      {
        attemptId,
        info: parsed,
        executor,
        ...(origin && { origin }),
        ...(prerequisites && { prerequisites }),
        ...(revocable && { revocable }),
      },
      message,
    );
    // An attempt in a series is sent before its resources are free: see series-manager.ts.
    const mustWait = decorated.info.series !== undefined;
    const rejection = this.checkLaunch(decorated, mustWait) ?? hooks.checkLaunch(message);
    if (rejection) return rejection;
    if (!revocable && this.attempts.revocable.makeRoomFor(message, decorated)) return undefined;
    // Recovery compares the boot id, to learn whether this attempt can have run unrecorded.
    const boot = (mustWait || isBatch({ task: decorated })) && {
      bootId: this.deps.uptime?.().bootId,
    };
    return this.deps.assignResources({ ...decorated, ...boot }, message);
  }

  private checkLaunch(task: AssignedTask, mustWait: boolean): Status | undefined {
    const { info } = task;
    if (this.isClosed) return rejectedAtShutdown;
    // The leader adds the values of `secrets_id` to the launch, unless no running master has them.
    if (info.command?.secrets_id && !info.command.secrets) return secretsLost;
    const { available } = this.attempts;
    const requested = fromMesos(info.resources);
    if (task.revocable) {
      const hasRoom = !mustWait && this.attempts.revocable.hasRoomFor(requested);
      const obstacle = hasRoom
        ? this.deps.findLendingObstacle(task)
        : 'other tasks have its memory, disk, GPUs or ports, which are not lent';
      return obstacle === undefined ? undefined : insufficientResources(obstacle);
    }
    if (!mustWait && !contains(available, requested))
      return insufficientResources(
        `the agent has insufficient resources: available ${formatResources(available)}, requested ${formatResources(requested)}`,
      );
    return undefined;
  }
}

/**
 * Handles LAUNCH and LAUNCH_GROUP: validates the tasks, splits their resources off the offer, and
 * starts the new launches.
 */

import type { Clock } from '#actors/ports/actor.ts';
import { measureEncrypted } from '#actors/shared/auth/record-cipher.ts';
import { formatImageRefusal } from '#protocol/auth/image-permission.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { type TaskInfo, taskInfo } from '#protocol/frameworks/framework-api.ts';
import { fromMesos, omitRevocable } from '#protocol/resources/mesos-resources.ts';
import { contains, NOTHING, type Resources } from '#protocol/resources/resources.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import { validateLimits } from '#protocol/tasks/spec/task-limits.ts';
import type { LaunchLifecycle } from '../../launches/lifecycle.ts';
import type { Framework } from '../../model/framework.ts';
import { createAttemptId, type Launch, toLaunchNode } from '../../model/launch.ts';
import { newLaunchChart } from '../../model/launch-chart.ts';
import { listRemainingResources, type Offer } from '../../model/offer.ts';
import type { OfferManager } from '../../offers/offer-manager.ts';
import { getPoolKey, sumByReservation } from '../../scheduling/ledger/by-reservation.ts';
import {
  type Allocation,
  attemptsPerAgentMax,
  type Ledger,
} from '../../scheduling/ledger/ledger.ts';
import type { VolumeManager } from '../../volumes/volume-manager.ts';
import { type ImagePermissionDeps, isImageAllowed } from '../image-permission.ts';
import { executorToTaskInfo, type RequestedExecutor, readExecutor } from './executor-info.ts';
import {
  type Rejection,
  rejectAsInvalid,
  rejectAsLost,
  sendRejections,
  toGroupRejection,
} from './rejections.ts';
import { isRevocableSet, lendTo, sumRevocableCpus, validateRevocable } from './revocable.ts';
import { findUnreadByCustomExecutor, findUnreadField } from './unread-fields.ts';

export interface LaunchHandlerDeps extends ImagePermissionDeps {
  readonly clock: Clock;
  readonly ledger: Ledger;
  readonly offers: OfferManager;
  readonly volumes: VolumeManager;
  readonly launchLifecycle: LaunchLifecycle;
}

/** Leaves space in the launch's znode for unacknowledged status updates. */
export const LAUNCH_BYTES_MAX = 440 * 1024;

const TOO_MUCH = rejectAsInvalid(
  'the task uses more than was offered, or than is left of the offer',
);

/** A launch before resources are allocated to it. */
type Plan = Pick<Launch, 'attemptId' | 'info' | 'executor' | 'membership'>;

export class LaunchHandler {
  private readonly deps: LaunchHandlerDeps;
  private count = 0;

  constructor(deps: LaunchHandlerDeps) {
    this.deps = deps;
  }

  /** Launches one task or a task group, with its executor, atomically. */
  launch(offer: Offer, inputs: readonly unknown[], group?: { executor?: unknown }): void {
    const plans = this.plan(offer, inputs, group);
    const rejection = 'state' in plans ? plans : this.createLaunches(offer, plans);
    if (rejection === undefined) return;
    const atMs = this.deps.clock.wallMs();
    sendRejections(offer.framework, inputs, group ? toGroupRejection(rejection) : rejection, atMs);
  }

  private plan(
    offer: Offer,
    inputs: readonly unknown[],
    group?: { executor?: unknown },
  ): readonly Plan[] | Rejection {
    const { framework } = offer;
    const tasks: Plan[] = [];
    for (const input of inputs) {
      const info = readTask(input);
      if (typeof info === 'string') return rejectAsInvalid(info);
      const { value } = info.task_id;
      if (tasks.some((other) => other.info.task_id.value === value))
        return rejectAsInvalid(`two tasks of the group have the id ${value}`, {
          kind: 'taskTwice',
          taskId: value,
        });
      if (info.executor !== undefined && (group ?? info.command) !== undefined)
        return rejectAsInvalid(
          `task ${value} has both an executor and a ${group ? 'group' : 'command'}: specify only one`,
        );
      tasks.push({ attemptId: this.newAttemptId(framework, value), info });
    }
    const { executor } = group ?? tasks[0]!.info;
    if (group === undefined && executor === undefined) return tasks;
    const wanted = readExecutor(offer, executor, group !== undefined);
    if ('state' in wanted) return wanted;
    if (wanted.running?.chart.context.killRequested)
      return rejectAsLost(
        'REASON_EXECUTOR_TERMINATED',
        "the task's executor is shutting down: launch the task again",
      );
    return this.withExecutor(offer, tasks, wanted, group !== undefined);
  }

  /** Prepends the executor's own launch if it is not running yet. */
  private withExecutor(
    { framework, agentId }: Offer,
    tasks: readonly Plan[],
    { executor, running }: RequestedExecutor,
    isGroup: boolean,
  ): readonly Plan[] {
    const executorId = executor.executor_id.value;
    const attemptId = running?.attemptId ?? this.newAttemptId(framework, executorId);
    const membership = {
      executor: attemptId,
      executorId,
      isCustom: executor.type === 'CUSTOM',
      ...(isGroup && { group: tasks.map((task) => task.attemptId) }),
    };
    const members = tasks.map((task) => ({ ...task, membership }));
    if (running !== undefined) return members;
    return [{ attemptId, info: executorToTaskInfo(executor, agentId), executor }, ...members];
  }

  private newAttemptId(framework: Framework, taskId: string): AttemptId {
    return createAttemptId(framework, taskId, this.deps.clock.wallMs(), ++this.count);
  }

  private createLaunches(offer: Offer, plans: readonly Plan[]): Rejection | undefined {
    const executorId = plans.at(-1)!.membership?.executorId;
    const running =
      executorId === undefined
        ? undefined
        : offer.framework.executors.get(offer.agentId)?.get(executorId);
    const set = { plans, running };
    const isRevocable = isRevocableSet(set);
    if (isRevocable) {
      const isTooLarge = sumRevocableCpus(set) > offer.revocableCpus;
      const rejection =
        validateRevocable(set) ?? (isTooLarge ? rejectAsTooLarge(offer, plans) : undefined);
      if (rejection !== undefined) return rejection;
    }
    const created: Launch[] = [];
    let bytes = 0;
    const undo = () => {
      for (const { allocations } of created) this.returnToOffer(offer, allocations);
    };
    for (const plan of plans) {
      const launch = this.createLaunch(offer, plan);
      if ('state' in launch) {
        undo();
        const rejection = launch === TOO_MUCH ? rejectAsTooLarge(offer, plans) : launch;
        if (plans.length === 1) return rejection;
        const which = `${plan.executor ? 'executor' : 'task'} ${plan.info.task_id.value}`;
        return { ...rejection, message: `${which}: ${rejection.message}` };
      }
      created.push(launch);
      bytes += measureEncrypted(toLaunchNode(launch));
    }
    if (bytes > LAUNCH_BYTES_MAX) {
      undo();
      return rejectAsInvalid(`the task is larger than ${LAUNCH_BYTES_MAX} bytes`);
    }
    const rejection = isRevocable ? lendTo(this.deps, offer, created) : undefined;
    if (rejection !== undefined) undo();
    else for (const launch of created) this.deps.launchLifecycle.start(launch);
    return rejection;
  }

  private validate(offer: Offer, plan: Plan, resources: Resources): Rejection | undefined {
    const { agentId, framework } = offer;
    const { info, executor } = plan;
    const taskId = info.task_id.value;
    const named = info.agent_id.value;
    if (executor === undefined && framework.launches.has(taskId))
      return rejectAsInvalid(
        'a task with this id was already launched, and its terminal status is not acknowledged',
        {
          kind: 'taskTwice',
          taskId,
        },
      );
    if (named !== agentId) {
      const cause = { kind: 'wrongAgent', taskId, named, expected: agentId } as const;
      return rejectAsInvalid(
        `the task names agent ${named}, but the offer is for agent ${agentId}`,
        cause,
      );
    }
    if (getImage(info.container) && !isImageAllowed(this.deps, framework.owner, agentId))
      return rejectAsInvalid(formatImageRefusal(framework.owner));
    const error =
      validateUnprivileged(info) ??
      validateCommand(plan) ??
      this.deps.volumes.validate(agentId, info, framework.owner);
    if (error !== undefined) return rejectAsInvalid(error);
    if (!this.fitsOffer(offer, info)) return TOO_MUCH;
    const { cpus, mem } = info.limits ?? {};
    const limitError = validateLimits(resources, { cpus: cpus?.value, mem: mem?.value });
    return limitError === undefined ? undefined : rejectAsInvalid(limitError);
  }

  private createLaunch(offer: Offer, plan: Plan): Launch | Rejection {
    const { agentId, framework } = offer;
    const { attemptId, info, executor, membership } = plan;
    const resources = fromMesos(info.resources);
    const rejection = this.validate(offer, plan, resources);
    if (rejection !== undefined) return rejection;
    if (framework.endedLaunches >= limits.terminalUpdatesPerFramework)
      return rejectAsLost(
        'REASON_INSUFFICIENT_RESOURCES',
        `${framework.endedLaunches} tasks of the framework have ended without an acknowledgement: acknowledge their updates first`,
      );
    const allocations = this.takeFromOffer(offer, info);
    const [first] = allocations;
    if (first === undefined)
      return rejectAsLost(
        'REASON_INSUFFICIENT_RESOURCES',
        `agent ${agentId} has ${attemptsPerAgentMax} attempts already`,
      );
    return {
      framework,
      attemptId,
      info,
      executor,
      membership,
      agentId,
      resources,
      role: offer.role,
      user: first.user,
      kind: first.kind,
      priority: first.priority,
      stagedAtMs: this.deps.clock.wallMs(),
      chart: newLaunchChart(),
      updateNumber: 0,
      statusCount: 0,
      pending: [],
      isCommitted: false,
      allocations,
    };
  }

  private fitsOffer({ allocations }: Offer, info: TaskInfo): boolean {
    const offered = new Map(
      [...allocations].map((allocation) => [getPoolKey(allocation.pool), allocation]),
    );
    return [...sumByReservation(omitRevocable(info.resources))].every(([key, resources]) =>
      contains(offered.get(key)?.resources ?? NOTHING, resources),
    );
  }

  /** Takes the task's resources out of the offer; returns none if the agent has too many attempts. */
  private takeFromOffer(offer: Offer, info: TaskInfo): readonly Allocation[] {
    const { allocations } = offer;
    const taken: Allocation[] = [];
    for (const [key, resources] of sumByReservation(omitRevocable(info.resources))) {
      // A launch that needs no resources, like many executors, splits an empty allocation off any
      // pool.
      const whole =
        [...allocations].find(({ pool }) => getPoolKey(pool) === key) ?? [...allocations][0];
      const part = whole && this.deps.ledger.split(whole, resources);
      if (part === undefined) {
        this.returnToOffer(offer, taken);
        return [];
      }
      taken.push(part);
    }
    return taken;
  }

  /** Merges the allocations back, so that the next task can be split off the whole. */
  private returnToOffer({ allocations }: Offer, taken: readonly Allocation[]): void {
    for (const allocation of taken) {
      const whole = [...allocations].find(({ pool }) => pool === allocation.pool);
      if (whole === undefined) allocations.add(allocation);
      else this.deps.ledger.merge(whole, allocation);
    }
  }
}

function rejectAsTooLarge(offer: Offer, plans: readonly Plan[]): Rejection {
  // The framework did not answer in time, so the offer's resources were offered to others too. The
  // task may have fitted the offer as it was made, so it is reported as lost and not as invalid.
  if (offer.wasOptimistic) {
    const message = 'the offer was also made to another framework, which used some of it first';
    return rejectAsLost('REASON_INVALID_OFFERS', message, { kind: 'offerVoid', offerId: offer.id });
  }
  const wanted = plans.flatMap(({ info }) => info.resources);
  const offered = listRemainingResources(offer);
  return { ...TOO_MUCH, cause: { kind: 'tooMuch', wanted, offered, role: offer.role } };
}

/** Returns the parsed task, or a validation error. */
function readTask(input: unknown): TaskInfo | string {
  const parsed = taskInfo.safeParse(input);
  if (parsed.success) {
    const unread = findUnreadField(input, parsed.data);
    return unread === undefined ? parsed.data : `the field ${unread}`;
  }
  const { path, message } = parsed.error.issues[0]!;
  return `the field ${path.join('.')} is not valid: ${message}`;
}

function validateUnprivileged({ command, series }: TaskInfo): string | undefined {
  if (series !== undefined) return 'only submitted tasks may have the field "series": remove it';
  if (command?.source !== undefined) return 'only submitted tasks may have a source: use "uris"';
  // A framework could copy the sealed variables of another user's task, and have them decrypted
  // into its own.
  if ((command?.sealed ?? command?.secrets ?? command?.secrets_id) === undefined) return undefined;
  return 'only submitted tasks may have sealed variables or secrets: use a plain environment';
}

export function validateCommand({ info, executor, membership }: Plan): string | undefined {
  if (executor !== undefined) return undefined;
  const unread = membership?.isCustom && findUnreadByCustomExecutor(info);
  if (unread) return `the field ${unread}`;
  if (membership?.isCustom)
    return info.volumes?.length || info.resources.some(({ disk }) => disk)
      ? "the task runs in its executor's sandbox: give the volume to the executor"
      : undefined;
  if (info.command === undefined) return 'the task has no command';
  if (info.command.value || getImage(info.container) !== undefined) return undefined;
  return info.command.shell ? "the task's command is empty" : "the task's command names no program";
}

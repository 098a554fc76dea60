/**
 * Decides whether work may enter a role, and gives it the role's defaults. Everything that creates
 * a task, runs one again or moves one passes through `admit` (docs/design/access.md#admission).
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import {
  type Caller,
  requireManagePermission,
  requirePermission,
  requirePriority,
} from '#actors/shared/auth/caller.ts';
import { isRoot } from '#protocol/auth/accounts.ts';
import { formatImageRefusal } from '#protocol/auth/image-permission.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { requireWithinLongest } from '#protocol/cluster/role-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSourcesGateError } from '#protocol/sources/fields.ts';
import { isSender } from '#protocol/tasks/notification-senders.ts';
import { normalizeDependencies, type TaskRequest } from '#protocol/tasks/task-request.ts';
import { toResourceRequest } from '../lifecycle/translation.ts';
import { type RecordedChanges, toMemoryChange } from '../model/default-memory.ts';
import { applyChanges, recordChanges } from '../model/request.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import { type Check, type Entrance, isExempt } from './entrances.ts';

type Candidate = Pick<Task, 'owner' | 'request' | 'priorityMax'>;
type RequireSecrets = (request: TaskRequest, owner: string) => void;
type Applies = (check: Check) => boolean;

export class Admission {
  private readonly deps: BundledDeps;
  private readonly taskStore: TaskStore;
  private readonly requireSecrets: RequireSecrets;
  /**
   * A sender is the small task that calls a task's completion webhook. These are the ones that have
   * not ended, by owner.
   */
  private readonly senders = new Map<string, Set<Task>>();

  constructor(deps: BundledDeps, taskStore: TaskStore, requireSecrets: RequireSecrets) {
    this.requireSecrets = requireSecrets;
    this.deps = deps;
    this.taskStore = taskStore;
    taskStore.changeListeners.push((task) => this.trackSender(task));
  }

  /**
   * Returns the defaults that the request takes from its role, if any. It changes nothing, so a
   * handler may also call it early, before it stores secrets or probes agents for the request.
   *
   * The owner's current permissions count, even if a schedule or a manager's retry triggers the
   * task. `caller` is whoever asks, by default the owner. Throws NOT_ALLOWED,
   * BAD_REQUEST, NO_VOLUME, NO_SECRET, NO_SOURCE, NOT_FINALIZED, PAYLOAD_TOO_LARGE, GANG_TOO_LARGE
   * or TOO_MANY_REQUESTS.
   */
  admit(entrance: Entrance, candidate: Candidate, caller?: Caller): RecordedChanges | undefined {
    const { deps } = this;
    const { owner, request } = candidate;
    const applies: Applies = (check) => !isExempt(entrance, check);
    this.requireFinalized(request);
    if (request.function !== undefined) return void this.authorizeCall(owner, applies);
    if (isSender(request)) {
      if (applies('noSender')) throw createFixedSenderError(request);
      this.requireRoomForSender(owner);
    }
    if (owner !== LOCAL_USER) this.authorizeOwner(candidate, applies);
    this.authorizeCaller(caller ?? deps.getCaller(owner), request.queue, applies);
    if (applies('volumes') && request.volumes !== undefined)
      deps.checkVolumes(request.volumes, owner);
    if (applies('secrets') && request.namedSecrets !== undefined)
      this.requireSecrets(request, owner);
    if (request.source !== undefined) {
      if (!deps.isEnabled('sources')) throw createSourcesGateError();
      if (applies('source')) deps.sources.require({ owner, id: request.source });
    }
    const defaults = this.resolveDefaults(request, applies);
    if (applies('gangSize') && request.gang !== undefined) {
      // The directory is left out, because a host may lack it only for now.
      const sized = applyChanges(request, defaults ?? {});
      const { never, summary } = deps.launches.dryRun(toResourceRequest({ request: sized, owner }));
      if (never) throw new MesozooError('GANG_TOO_LARGE', `gang: ${summary}`);
    }
    return defaults;
  }

  /**
   * Refuses a request to move tasks as a whole, before any is selected or created. `admit` would
   * refuse each of them. Throws NOT_ALLOWED.
   */
  authorizeMove(caller: Caller, role: string | undefined): void {
    if (role !== undefined) this.authorizeCaller(caller, role, () => true);
  }

  private requireFinalized({ function: called, throttle, retry }: TaskRequest): void {
    if ((called ?? throttle ?? retry.jitter) === undefined || this.deps.isEnabled('calls')) return;
    throw new MesozooError(
      'NOT_FINALIZED',
      'calls, throttles and jitter need the cluster version 1.6: run "mesozoo upgrade finalize"',
    );
  }

  /** A call takes no resources of a role. Its function says who may call it (submit/calls.ts). */
  private authorizeCall(owner: string, applies: Applies): void {
    const { serviceHost, getCaller } = this.deps;
    if (owner !== LOCAL_USER && applies('activeOwner') && !serviceHost.maySubmit(owner))
      requirePermission(getCaller(owner), 'submit');
  }

  private authorizeOwner({ owner, request, priorityMax }: Candidate, applies: Applies): void {
    const { getCaller, getAccount, serviceHost } = this.deps;
    const user = getCaller(owner);
    if (applies('ownerPermission')) requirePermission(user, 'submit', request.queue);
    else if (applies('activeOwner') && !serviceHost.maySubmit(owner))
      requirePermission(user, 'submit');
    if (applies('image') && request.image !== undefined && !serviceHost.isImageAllowed(owner))
      throw new MesozooError('NOT_ALLOWED', formatImageRefusal(owner));
    if (applies('priority')) requirePriority(user, request.queue, request.priority, priorityMax);
    const account = getAccount(owner)!;
    if (applies('account') && (request.user ?? account) !== account && !isRoot(account))
      throw new MesozooError(
        'NOT_ALLOWED',
        `user: the tasks of ${owner} run as the account ${account}, and only root may choose another: omit this field`,
      );
    if (!applies('artifacts')) return;
    // Depending on another user's task reveals only public information, unless that task passes on
    // its artifacts.
    for (const { taskId } of normalizeDependencies(request)) {
      const producer = this.taskStore.find(taskId as TaskId);
      if (producer?.request.artifacts === undefined) continue;
      const subject = `dependsOn: task ${taskId} would pass on its artifacts, and`;
      requireManagePermission(user, producer.owner, producer.request.queue, subject);
    }
  }

  private authorizeCaller(caller: Caller, role: string, applies: Applies): void {
    // A task that requeues itself calls under its owner's name, but without the owner's grants
    // (api/own-job.ts). So we look up `submit` by the name.
    if (applies('callerPermission') && !caller.may('manage', role))
      requirePermission(this.deps.getCaller(caller.name), 'submit', role);
    if (applies('usableRole')) this.deps.requireUsableRole(caller, role);
  }

  private resolveDefaults(request: TaskRequest, applies: Applies): RecordedChanges | undefined {
    const { queue, timeoutSeconds: written } = request;
    const timeLimits = this.deps.getTimeLimits(queue);
    if (applies('longestTime')) requireWithinLongest(timeLimits, written, 'timeoutSeconds');
    const memory = applies('defaultMemory')
      ? toMemoryChange(request, this.deps.getDefaultMemory(queue))
      : undefined;
    const { defaultSeconds } = timeLimits;
    if (defaultSeconds === undefined || !applies('defaultTime')) return memory;
    // No user has written the limit of a sender, so an operator's shorter one for its role wins.
    const takesDefault = written === undefined || (isSender(request) && defaultSeconds < written);
    return takesDefault ? { timeoutSeconds: defaultSeconds, ...memory } : memory;
  }

  /** Senders request no resources, so neither a quota nor a full agent would bound their number. */
  private requireRoomForSender(owner: string): void {
    if ((this.senders.get(owner)?.size ?? 0) >= limits.sendersPerUser)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `${limits.sendersPerUser} notifications of ${owner} are being sent already: try again when some have ended`,
      );
  }

  private trackSender(task: Task): void {
    if (!isSender(task.request)) return;
    const own = this.senders.get(task.owner) ?? new Set();
    if (task.chart.isFinal) own.delete(task);
    else own.add(task);
    if (own.size === 0) this.senders.delete(task.owner);
    else this.senders.set(task.owner, own);
  }
}

/** Stores the defaults as changes, so that a repeated submission still equals the first. */
export function recordDefaults(task: Task, defaults: RecordedChanges | undefined): void {
  if (defaults !== undefined) task.request = recordChanges(task, defaults);
}

export function createFixedSenderError({ name }: TaskRequest): MesozooError {
  return new MesozooError(
    'BAD_REQUEST',
    `${name} is the helper of a notification, whose settings are fixed, so it cannot be submitted, changed or requeued: use "mesozoo retry" without changes to send the notification again`,
  );
}

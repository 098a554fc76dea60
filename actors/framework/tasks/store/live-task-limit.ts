/**
 * Counts and limits each owner's waiting and running tasks, and their dependencies
 * (docs/design/access.md#shares).
 */

import type { SourceName } from '#actors/ports/source-store.ts';
import { type Holder, OwnerCounts, SharedLimit } from '#actors/shared/auth/shared-limit.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { DependencyCounts, type DependencyList } from '../model/shared-dependencies.ts';
import type { Task } from '../model/task.ts';

const liveTaskLimit = new SharedLimit({
  what: 'waiting or running tasks',
  limit: limits.tasksLive,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again when some have ended',
});
const dependencyLimit = new SharedLimit({
  what: 'dependencies of waiting or running tasks',
  limit: limits.dependenciesLive,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again when some have ended, or depend on an array instead of many tasks',
});

const liveCallLimit = new SharedLimit({
  what: 'waiting or running calls',
  limit: limits.callsLive,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again when some have ended',
});
const inputLimit = new SharedLimit({
  what: 'bytes in the inputs of waiting or running calls',
  limit: limits.callInputBytesLive,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again when some have ended, or pass addresses instead of data',
});

export class LiveTaskLimit {
  /** The sets of secrets that live tasks use, by id. */
  readonly secretSets = new Map<string, { readonly owner: string; readonly tasks: number }>();
  readonly withNamedSecrets = new Set<Task>();
  /** The number of live tasks that have each source, by its id and owner. */
  readonly sources = new Map<string, SourceName & { readonly tasks: number }>();
  /** Without calls. */
  readonly counts = new OwnerCounts();
  readonly calls = new OwnerCounts();
  private readonly inputBytes = new OwnerCounts();
  private readonly dependencies = new DependencyCounts();
  private readonly getHolder: (owner: string) => Holder;

  constructor(getHolder: (owner: string) => Holder) {
    this.getHolder = getHolder;
  }

  /** Call with 1 when a task becomes live, and with -1 when it ends. */
  count(task: Task, change: 1 | -1): void {
    const { owner, array, payload, request, call } = task;
    this.dependencies.add(owner, request.dependsOn, change);
    if (call !== undefined) {
      this.calls.add(owner, change);
      this.inputBytes.add(owner, change * measureCall(call.template, call.input));
      return;
    }
    if (change < 0) this.withNamedSecrets.delete(task);
    else if (request.namedSecrets !== undefined) this.withNamedSecrets.add(task);
    this.counts.add(owner, change * getWeight(array));
    if (request.source !== undefined) this.countSource({ owner, id: request.source }, change);
    const id = payload?.secretsId;
    if (id === undefined) return;
    const tasks = (this.secretSets.get(id)?.tasks ?? 0) + change;
    if (tasks === 0) this.secretSets.delete(id);
    else this.secretSets.set(id, { owner, tasks });
  }

  /** The contexts of runs count as inputs. They are not refused, but new calls then are. */
  countContext(owner: string, bytes: number): void {
    this.inputBytes.add(owner, bytes);
  }

  /** Call when the request of a live task has been replaced. */
  countChange({ owner, request }: Task, before: TaskRequest): void {
    this.dependencies.add(owner, before.dependsOn, -1);
    this.dependencies.add(owner, request.dependsOn, 1);
  }

  /** An element has at most the dependencies of its array. */
  hasRoomForElement({ owner, request }: Task): boolean {
    const holder = this.getHolder(owner);
    return (
      liveTaskLimit.hasRoom(this.counts, holder) &&
      dependencyLimit.hasRoom(this.dependencies.usage, holder, request.dependsOn.length)
    );
  }

  /** Throws TOO_MANY_REQUESTS. For `usesReserve`, see `Submission`. */
  requireRoom(owner: string, request?: TaskRequest, usesReserve = false): void {
    const holder: Holder = usesReserve ? { name: owner, allowance: 'all' } : this.getHolder(owner);
    liveTaskLimit.require(this.counts, holder, getWeight(request?.array));
    const weight = this.dependencies.weigh(owner, request?.dependsOn ?? [], 1);
    dependencyLimit.require(this.dependencies.usage, holder, weight);
  }

  /** Like `requireRoom`, for one call with each of these inputs. */
  requireRoomForCalls(
    owner: string,
    template: TaskRequest,
    inputs: readonly (string | undefined)[],
    usesReserve = false,
  ): void {
    const holder: Holder = usesReserve ? { name: owner, allowance: 'all' } : this.getHolder(owner);
    liveCallLimit.require(this.calls, holder, inputs.length);
    const bytes = inputs.reduce((sum, input) => sum + measureCall(template, input), 0);
    inputLimit.require(this.inputBytes, holder, bytes);
    const weight = this.dependencies.weigh(owner, template.dependsOn, 1);
    dependencyLimit.require(this.dependencies.usage, holder, weight * inputs.length);
  }

  /** Throws TOO_MANY_REQUESTS. `replaced` is the list that a live task has now. */
  requireRoomForDependencies(
    owner: string,
    list: DependencyList,
    replaced: DependencyList = [],
  ): void {
    const growth =
      this.dependencies.weigh(owner, list, 1) + this.dependencies.weigh(owner, replaced, -1);
    dependencyLimit.require(this.dependencies.usage, this.getHolder(owner), growth);
  }

  listProblems(): Iterable<Problem> {
    return [
      ...liveTaskLimit.listProblems('tasks', this.counts, this.getHolder),
      ...liveCallLimit.listProblems('calls', this.calls, this.getHolder),
      ...inputLimit.listProblems('inputs', this.inputBytes, this.getHolder),
      ...dependencyLimit.listProblems('dependencies', this.dependencies.usage, this.getHolder),
    ];
  }

  private countSource(source: SourceName, change: 1 | -1): void {
    const key = source.id + source.owner;
    const tasks = (this.sources.get(key)?.tasks ?? 0) + change;
    if (tasks === 0) this.sources.delete(key);
    else this.sources.set(key, { ...source, tasks });
  }
}

/**
 * An array may always have one queued element, or it could never finish once its owner's share is
 * used up. It counts as two, so that a share of held arrays cannot fill the table when released.
 */
function getWeight(array: object | undefined): number {
  return array === undefined ? 1 : 2;
}

/** Labels count as input, because each call may have its own. */
function measureCall({ labels }: TaskRequest, input = ''): number {
  return Buffer.byteLength(input) + (labels === undefined ? 0 : JSON.stringify(labels).length);
}

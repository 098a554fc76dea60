/**
 * Holds all launches: the active ones, and those whose terminal status is not acknowledged yet.
 * Their owners persist them.
 */
import { assert } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { Launch } from '../model/launch.ts';

export class LaunchStore {
  private readonly launches = new Map<AttemptId, Launch>();
  /** The tasks of each executor, by the executor's attempt id. */
  private readonly members = new Map<AttemptId, Set<Launch>>();
  /** Changed executors and their tasks. launches/executors.ts drains this set. */
  readonly unsettled = new Set<Launch>();
  /** Called for each new launch. */
  onAdded: ((launch: Launch) => void) | undefined;

  get size(): number {
    return this.launches.size;
  }

  get(attemptId: AttemptId): Launch | undefined {
    return this.launches.get(attemptId);
  }

  all(): Iterable<Launch> {
    return this.launches.values();
  }

  getExecutorTasks(executor: AttemptId): Iterable<Launch> {
    return this.members.get(executor) ?? [];
  }

  add(launch: Launch): void {
    this.addRecovered(launch);
    launch.framework.launchOwner.persist(launch, 'created');
    this.onAdded?.(launch);
  }

  /** Adds a launch that is already stored. */
  addRecovered(launch: Launch): void {
    const { attemptId, framework, info, agentId, executor, membership } = launch;
    assert(!this.launches.has(attemptId), `attempt ${attemptId} is already in the launch store`);
    this.launches.set(attemptId, launch);
    const { launches, executors } = framework;
    if (executor === undefined) launches.set(info.task_id.value, launch);
    else executors.getOrInsertComputed(agentId, () => new Map()).set(info.task_id.value, launch);
    if (membership !== undefined) {
      this.members.getOrInsertComputed(membership.executor, () => new Set()).add(launch);
    }
    this.unsettle(launch);
  }

  markDirty(launch: Launch): void {
    launch.framework.launchOwner.persist(launch, 'updated');
    this.unsettle(launch);
  }

  remove(launch: Launch): void {
    this.unindex(launch);
    launch.framework.launchOwner.persist(launch, 'removed');
  }

  /** Removes a launch whose record is already deleted. */
  forget(launch: Launch): void {
    this.unindex(launch);
    this.unsettled.delete(launch);
  }

  private unindex(launch: Launch): void {
    this.launches.delete(launch.attemptId);
    const { framework, info, agentId, executor, membership } = launch;
    if (executor === undefined) framework.launches.delete(info.task_id.value);
    else removeFrom(framework.executors, agentId, info.task_id.value);
    if (membership !== undefined) removeFrom(this.members, membership.executor, launch);
  }

  private unsettle(launch: Launch): void {
    if ((launch.executor ?? launch.membership) !== undefined) this.unsettled.add(launch);
  }
}

function removeFrom<Key, Item>(
  all: Map<Key, Set<Item> | Map<Item, Launch>>,
  key: Key,
  item: Item,
): void {
  const some = all.get(key);
  if (some?.delete(item) && some.size === 0) all.delete(key);
}

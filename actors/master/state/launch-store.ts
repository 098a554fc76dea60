/**
 * Holds and persists all launches: the active ones, and those whose terminal status is not
 * acknowledged yet.
 */
import { assert } from '../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import {
  buildCreateWrite,
  buildDeleteWrite,
  buildUpdateWrite,
  type Launch,
} from '../model/launch.ts';

type Change = 'created' | 'updated' | 'removed';

export class LaunchStore {
  private readonly launches = new Map<AttemptId, Launch>();
  /** Changes that are not written yet. */
  private dirty = new Map<Launch, Change>();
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
    this.dirty.set(launch, 'created');
    this.onAdded?.(launch);
  }

  /** Adds a launch whose znode already exists. */
  addRecovered(launch: Launch): void {
    const { attemptId, framework, info, agentId, executor, membership } = launch;
    assert(!this.launches.has(attemptId), `attempt ${attemptId} is already in the launch store`);
    this.launches.set(attemptId, launch);
    const { launches, executors } = framework;
    if (executor === undefined) launches.set(info.task_id.value, launch);
    else
      executors.set(agentId, (executors.get(agentId) ?? new Map()).set(info.task_id.value, launch));
    if (membership !== undefined) {
      const others = this.members.get(membership.executor) ?? new Set();
      this.members.set(membership.executor, others.add(launch));
    }
    this.unsettle(launch);
  }

  markDirty(launch: Launch): void {
    if (!this.dirty.has(launch)) this.dirty.set(launch, 'updated');
    this.unsettle(launch);
  }

  remove(launch: Launch): void {
    this.unindex(launch);
    if (this.dirty.get(launch) === 'created') this.dirty.delete(launch);
    else this.dirty.set(launch, 'removed');
  }

  /** Removes a launch whose znode is already deleted. */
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

  /**
   * Returns the pending changes as lazily serialized writes. Creations come last: a new launch may
   * use resources released in the same turn, and the znodes must never show a resource as allocated
   * twice, wherever the batch is split.
   */
  takeChanges(acl: AclEntry[]): Iterable<WriteGroup> {
    const changes = this.dirty;
    this.dirty = new Map();
    return buildWrites(changes, acl);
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

function* buildWrites(
  changes: ReadonlyMap<Launch, Change>,
  acl: AclEntry[],
): Generator<WriteGroup> {
  for (const [launch, change] of changes) {
    if (change === 'updated') yield buildUpdateWrite(launch);
    else if (change === 'removed') yield buildDeleteWrite(launch);
  }
  // A task group is written atomically.
  const groups = new Map<AttemptId, Launch[]>();
  for (const [launch, change] of changes) {
    if (change !== 'created') continue;
    const first = launch.membership?.group?.[0];
    if (first === undefined) yield buildCreateWrite(launch, acl);
    else groups.set(first, [...(groups.get(first) ?? []), launch]);
  }
  for (const group of groups.values())
    yield group.flatMap((launch) => buildCreateWrite(launch, acl));
}

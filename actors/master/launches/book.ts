/** All launched tasks that the leading master knows: those that wait for their agent or run, and those whose end was not acknowledged yet. */
import { assert } from '../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import { creationOf, type Launch, removalOf, updateOf } from './launch.ts';

type Change = 'created' | 'updated' | 'removed';

export class LaunchBook {
  private readonly launches = new Map<AttemptId, Launch>();
  /** What the tree does not have yet. */
  private dirty = new Map<Launch, Change>();
  /** By the launch of their executor. */
  private readonly members = new Map<AttemptId, Set<Launch>>();
  /** Executors and their tasks that have changed: for executors/executors.ts, which empties it. */
  readonly unsettled = new Set<Launch>();
  /** Told of each that is new. */
  added: ((launch: Launch) => void) | undefined;

  get size(): number {
    return this.launches.size;
  }

  get(attemptId: AttemptId): Launch | undefined {
    return this.launches.get(attemptId);
  }

  all(): Iterable<Launch> {
    return this.launches.values();
  }

  tasksOf(executor: AttemptId): Iterable<Launch> {
    return this.members.get(executor) ?? [];
  }

  add(launch: Launch): void {
    this.addRecovered(launch);
    this.dirty.set(launch, 'created');
    this.added?.(launch);
  }

  /** One that the tree has already. */
  addRecovered(launch: Launch): void {
    const { attemptId, framework, info, agentId, executor, membership } = launch;
    assert(!this.launches.has(attemptId), `the attempt ${attemptId} is in the book already`);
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

  changed(launch: Launch): void {
    if (!this.dirty.has(launch)) this.dirty.set(launch, 'updated');
    this.unsettle(launch);
  }

  remove(launch: Launch): void {
    this.takeOut(launch);
    if (this.dirty.get(launch) === 'created') this.dirty.delete(launch);
    else this.dirty.set(launch, 'removed');
  }

  /** One that the tree does not have any more. */
  forget(launch: Launch): void {
    this.takeOut(launch);
    this.unsettled.delete(launch);
  }

  private takeOut(launch: Launch): void {
    this.launches.delete(launch.attemptId);
    const { framework, info, agentId, executor, membership } = launch;
    if (executor === undefined) framework.launches.delete(info.task_id.value);
    else removeFrom(framework.executors, agentId, info.task_id.value);
    if (membership !== undefined) removeFrom(this.members, membership.executor, launch);
  }

  /**
   * The changes so far as writes, made when they are asked for. What a new launch holds may have been given back in
   * the same turn: new ones come last, so that the tree never gives a resource twice, wherever a turn is cut.
   */
  takeChanges(acl: AclEntry[]): Iterable<WriteGroup> {
    const changes = this.dirty;
    this.dirty = new Map();
    return writesOf(changes, acl);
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

function* writesOf(changes: ReadonlyMap<Launch, Change>, acl: AclEntry[]): Generator<WriteGroup> {
  for (const [launch, how] of changes) {
    if (how === 'updated') yield updateOf(launch);
    else if (how === 'removed') yield removalOf(launch);
  }
  // The next leader finds all tasks of a group, or none.
  const groups = new Map<AttemptId, Launch[]>();
  for (const [launch, how] of changes) {
    if (how !== 'created') continue;
    const first = launch.membership?.group?.[0];
    if (first === undefined) yield creationOf(launch, acl);
    else groups.set(first, [...(groups.get(first) ?? []), launch]);
  }
  for (const group of groups.values()) yield group.flatMap((launch) => creationOf(launch, acl));
}

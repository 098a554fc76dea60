/**
 * Lets tasks with equal `dependsOn` share one list in memory. In a job whose stages wait for each
 * other, all tasks of a stage have the same list. Each record in the tree still has its own copy.
 */
import { createHash } from 'node:crypto';
import { OwnerCounts } from '#actors/shared/auth/shared-limit.ts';
import { isShareable, weighRepeated } from '#protocol/tasks/dependency-weight.ts';
import { cacheNormalized, type TaskRequest } from '#protocol/tasks/task-request.ts';

export type DependencyList = TaskRequest['dependsOn'];

/** By digest. Garbage collection decides nothing: equal lists that are in use are always one. */
const lists = new Map<string, WeakRef<DependencyList>>();
const collected = new FinalizationRegistry<string>((digest) => {
  if (lists.get(digest)?.deref() === undefined) lists.delete(digest);
});

/** Replaces `dependsOn` by the equal list that is in use, if any. No list may be modified later. */
export function shareDependencies(holder: { dependsOn?: DependencyList } | undefined): void {
  if (holder?.dependsOn === undefined || !isShareable(holder.dependsOn)) return;
  const digest = createHash('sha256').update(JSON.stringify(holder.dependsOn)).digest('base64');
  const known = lists.get(digest)?.deref();
  if (known !== undefined) {
    holder.dependsOn = known;
    cacheNormalized(known);
  } else {
    lists.set(digest, new WeakRef(holder.dependsOn));
    collected.register(holder.dependsOn, digest);
  }
}

/** Counts the dependencies of some tasks. An owner's further tasks with a list count less. */
export class DependencyCounts {
  /** Each owner's first task with a list counts its length, and each further one `weighRepeated`. */
  readonly usage = new OwnerCounts();
  /**
   * How many tasks have each shareable list; no total is 0. Lists are compared by identity, so a
   * task must be removed with the very list with which it was added.
   */
  private readonly holders = new Map<DependencyList, OwnerCounts>();

  /** Returns by how much one more task with this list, or one less, would change the count. */
  weigh(owner: string, list: DependencyList, change: 1 | -1): number {
    const holders = this.holders.get(list)?.getAmount(owner) ?? 0;
    return change * (Math.min(holders, holders + change) > 0 ? weighRepeated(list) : list.length);
  }

  add(owner: string, list: DependencyList, change: 1 | -1): void {
    this.usage.add(owner, this.weigh(owner, list, change));
    if (!isShareable(list)) return;
    const holders = this.holders.get(list) ?? new OwnerCounts();
    holders.add(owner, change);
    if (holders.total === 0) this.holders.delete(list);
    else this.holders.set(list, holders);
  }
}

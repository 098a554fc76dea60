/**
 * The order of the users in a role. Each user's requests keep the policy's order among themselves;
 * fair share decides which user is next. Towards other roles, the role keeps the place that the
 * policy gives it: that of the request that would be next without fair share, its *turn*.
 */

import { Heap } from '#actors/shared/heap.ts';
import type { FairShare } from '../fair-share/fair-share.ts';
import { IndexedHeap } from '../fair-share/indexed-heap.ts';
import type { UserUsage } from '../fair-share/user-usage.ts';
import type { Policy } from '../policies/contract.ts';
import type { QueueEntry, RequestGroup, RequestQueue } from './request-queue.ts';

/** Orders the next requests of two users of a role, given the users' loads. */
export function isFairer(
  policy: Policy,
  a: QueueEntry,
  loadOfA: number,
  b: QueueEntry,
  loadOfB: number,
): boolean {
  if (policy.ignoresUsers === true) return policy.isEarlier(a, b);
  if (a.priority !== b.priority) return a.priority > b.priority;
  return loadOfA === loadOfB ? policy.isEarlier(a, b) : loadOfA < loadOfB;
}

/** One user's pending requests in one queue. */
export class UserQueue {
  readonly queue: RequestQueue;
  readonly usage: UserUsage;
  readonly positions = [-1, -1];
  groupCount = 0;
  /** `head` and `load` are the keys in the heaps. Only `RoleUsers` changes them. */
  head: QueueEntry | undefined;
  load = 0;
  isStale = false;
  /** The first entry of each group that was ready when it was pushed. Entries may be stale. */
  private ready: Heap<QueueEntry>;

  constructor(queue: RequestQueue, user: string, fairShare: FairShare) {
    this.queue = queue;
    this.ready = new Heap<QueueEntry>(queue.roleUsers.policy.isEarlier);
    this.usage = fairShare.addQueue(queue.account.role.name, user, this);
  }

  /** Returns the first request that is not known to be blocked. */
  findHead(): QueueEntry | undefined {
    const { ready } = this;
    for (let entry = ready.first; entry !== undefined; entry = ready.first) {
      const { group } = entry;
      if (group.isReady && group.first === entry) return entry;
      ready.pop();
      if (group.queued === entry) group.queued = undefined;
    }
    return undefined;
  }

  push(entry: QueueEntry): void {
    // Usually the entry succeeds the one just placed. Dropping that first keeps the heap trivial.
    if (this.ready.first?.isRemoved === true) this.ready.pop();
    this.ready.push(entry);
    this.invalidate();
  }

  clear(policy: Policy): void {
    this.ready = new Heap<QueueEntry>(policy.isEarlier);
  }

  invalidate(): void {
    if (this.isStale) return;
    this.isStale = true;
    this.queue.roleUsers.stale.push(this);
  }
}

/** The users who have pending requests in one role, in any framework. */
export class RoleUsers {
  policy: Policy;
  count = 0;
  /** Queues whose head or load has changed. They are moved in the heaps when these are next read. */
  readonly stale: UserQueue[] = [];
  private readonly byPolicy = new IndexedHeap<UserQueue>(0, (a, b) =>
    this.policy.isEarlier(a.head!, b.head!),
  );

  constructor(policy: Policy) {
    this.policy = policy;
  }

  /** Whether fair share has an effect. */
  get isShared(): boolean {
    return this.count > 1 && this.policy.ignoresUsers !== true;
  }

  get turn(): QueueEntry | undefined {
    return this.findFirst(this.byPolicy);
  }

  createHeap(): IndexedHeap<UserQueue> {
    return new IndexedHeap(1, (a, b) => isFairer(this.policy, a.head!, a.load, b.head!, b.load));
  }

  /** Heads become blocked without notice, so the first one is checked on every read. */
  findFirst(heap: IndexedHeap<UserQueue>): QueueEntry | undefined {
    if (this.stale.length > 0) this.flush();
    for (let first = heap.first; first !== undefined; first = heap.first) {
      const head = first.head!;
      if (!head.isRemoved && head.group.isReady) return head;
      this.update(first);
    }
    return undefined;
  }

  flush(): void {
    for (let next = this.stale.pop(); next !== undefined; next = this.stale.pop()) {
      next.isStale = false;
      this.update(next);
    }
  }

  withdraw(userQueue: UserQueue): void {
    userQueue.queue.byLoad.remove(userQueue);
    this.byPolicy.remove(userQueue);
    userQueue.head = undefined;
  }

  private update(userQueue: UserQueue): void {
    const { queue, usage } = userQueue;
    // There is no head while the framework is inactive, or while all the user's requests are
    // blocked by a quota or fit nowhere.
    const head = queue.isActive ? userQueue.findHead() : undefined;
    if (head === undefined) {
      this.withdraw(userQueue);
      return;
    }
    const hasNewHead = head !== userQueue.head;
    userQueue.head = head;
    // A policy that ranks frameworks never asks for the role's turn.
    if (hasNewHead && this.policy.ranksFrameworks !== true) this.byPolicy.update(userQueue);
    userQueue.load = usage.load;
    queue.byLoad.update(userQueue);
  }
}

/** A request, and the turn of its role at which it is served. */
export interface ProjectedEntry {
  readonly entry: QueueEntry;
  readonly turn: QueueEntry;
}

/**
 * Yields the requests of these groups, which compete by fair share, in the order in which they would
 * start if no task ended: each one adds to its user's load.
 */
export function* projectOrder(
  groups: readonly RequestGroup[],
  policy: Policy,
): Generator<ProjectedEntry> {
  // The lists are reversed, so that the next entry is the last.
  const sort = (entries: QueueEntry[]) => entries.sort((a, b) => (policy.isEarlier(a, b) ? 1 : -1));
  const users = Array.from(
    Map.groupBy(groups, ({ userQueue }) => userQueue.usage),
    ([usage, own]) => ({
      entries: sort(own.flatMap((group) => [...group.entries()])),
      load: usage.load,
      share: usage.pastShare + usage.heldShare,
    }),
  );
  const turns = users.length > 1 ? sort(users.flatMap(({ entries }) => entries)) : [];
  const served = new Set<QueueEntry>();
  const heap = new Heap<(typeof users)[number]>((a, b) =>
    isFairer(policy, a.entries.at(-1)!, a.load, b.entries.at(-1)!, b.load),
  );
  for (const user of users) heap.push(user);
  for (let user = heap.pop(); user !== undefined; user = heap.pop()) {
    const entry = user.entries.pop()!;
    yield { entry, turn: turns.at(-1) ?? entry };
    if (turns.length > 0) served.add(entry);
    while (served.delete(turns.at(-1)!)) turns.pop();
    user.share += entry.share;
    user.load = user.share;
    if (user.entries.length > 0) heap.push(user);
  }
}

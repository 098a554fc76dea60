/**
 * The queue of one framework's pending requests in one role. Equivalent requests of one user form a
 * group: they fit on the same agents and are subject to the same quotas, so only a group's first
 * request needs to be examined. user-queues.ts orders the groups.
 */

import { Heap } from '#actors/shared/heap.ts';
import type { IndexedHeap } from '../fair-share/indexed-heap.ts';
import type { PendingRequest } from '../placement/request.ts';
import type { Policy, Queued } from '../policies/contract.ts';
import { byPriority } from '../policies/contract.ts';
import type { Account, Role } from '../roles/role.ts';
import type { EquivalenceClass } from './equivalence-class.ts';
import { InstanceClass } from './instance-class.ts';
import { PromotionClass } from './promotion-class.ts';
import type { RoleUsers, UserQueue } from './user-queues.ts';

export class QueueEntry implements Queued {
  readonly request: PendingRequest;
  readonly group: RequestGroup;
  readonly priority: number;
  readonly order: number;
  /** The request was placed or withdrawn. */
  isRemoved = false;

  constructor(request: PendingRequest, group: RequestGroup, priority = request.priority) {
    this.request = request;
    this.group = group;
    this.priority = priority;
    this.order = request.order;
  }

  get share(): number {
    return this.group.requestClass.share;
  }

  get load(): number {
    const { queue, userQueue } = this.group;
    return queue.roleUsers.isShared ? userQueue.usage.load : 0;
  }

  /**
   * Fair share reorders the users within a role. Towards other roles, the queue's first entry takes
   * the position of the request that would be next without fair share, which this returns.
   */
  get turn(): QueueEntry | undefined {
    const { queue } = this.group;
    return queue.roleUsers.isShared && queue.first === this ? queue.roleUsers.turn : undefined;
  }
}

export class RequestGroup {
  readonly queue: RequestQueue;
  readonly userQueue: UserQueue;
  readonly requestClass: EquivalenceClass;
  /** Unique within the queue. */
  readonly key: string;
  readonly user: string;
  /** instance-scheduler.ts serves these requests, outside the policy's order. */
  readonly isForInstances: boolean;
  /** Its tasks already run, on lent cpus. */
  readonly isForPromotions: boolean;
  /** Number of pending requests. */
  size = 0;
  /** Resources reserved for the role may fit. They are tried before unreserved ones. */
  mayUseReserved = true;
  /** The role whose quota blocks the group. */
  blockedBy: Role | undefined;
  /** The group's entry in the heap of its user's queue. */
  queued: QueueEntry | undefined;
  private heap = new Heap<QueueEntry>(byPriority);

  constructor(userQueue: UserQueue, requestClass: EquivalenceClass, key: string) {
    this.queue = userQueue.queue;
    this.userQueue = userQueue;
    this.requestClass = requestClass;
    this.key = key;
    this.isForInstances = requestClass instanceof InstanceClass;
    this.isForPromotions = requestClass instanceof PromotionClass;
    this.user = userQueue.usage.user;
  }

  get first(): QueueEntry | undefined {
    const { heap } = this;
    // Lazy deletion: removed entries are dropped when they reach the top.
    while (heap.first?.isRemoved === true) heap.pop();
    return heap.first;
  }

  /** Whether the policy serves the group, and it is not known to be blocked. */
  get isReady(): boolean {
    if (this.isForInstances) return false;
    return (this.mayUseReserved || !this.requestClass.isExhausted) && this.blockedBy === undefined;
  }

  add(entry: QueueEntry): void {
    this.size += 1;
    this.heap.push(entry);
  }

  remove(entry: QueueEntry): void {
    entry.isRemoved = true;
    this.size -= 1;
    // Compact the heap when removed entries outnumber pending ones.
    if (this.heap.size <= 64 || this.heap.size <= 2 * this.size) return;
    const waiting = [...this.entries()];
    this.heap = new Heap<QueueEntry>(byPriority);
    for (const one of waiting) this.heap.push(one);
  }

  /** Yields the pending entries, unordered. */
  *entries(): Generator<QueueEntry> {
    for (const entry of this.heap) if (!entry.isRemoved) yield entry;
  }
}

export class RequestQueue {
  readonly account: Account;
  readonly groups = new Map<string, RequestGroup>();
  readonly users = new Map<string, UserQueue>();
  readonly roleUsers: RoleUsers;
  /** The users who have a request that is not known to be blocked. */
  readonly byLoad: IndexedHeap<UserQueue>;
  generation = 0;
  /** Whether its framework is active. Use `setActive`. */
  isActive = false;

  constructor(account: Account, roleUsers: RoleUsers) {
    this.account = account;
    this.roleUsers = roleUsers;
    this.byLoad = roleUsers.createHeap();
  }

  /** Undefined if no request can be placed now. */
  get first(): QueueEntry | undefined {
    return this.roleUsers.findFirst(this.byLoad);
  }

  setActive(isActive: boolean): void {
    if (this.isActive === isActive) return;
    this.isActive = isActive;
    for (const userQueue of this.users.values()) userQueue.invalidate();
  }

  /** Call when the group has become ready or its first entry has changed. */
  refresh(group: RequestGroup): void {
    const first = group.isReady ? group.first : undefined;
    if (first === undefined) return;
    if (group.queued !== first) group.userQueue.push(first);
    group.queued = first;
  }

  /** Rebuilds the heaps in the policy's order. Call it for all queues of the role. */
  reorder(policy: Policy): void {
    this.roleUsers.policy = policy;
    for (const userQueue of this.users.values()) {
      this.roleUsers.withdraw(userQueue);
      userQueue.clear(policy);
    }
    for (const group of this.groups.values()) {
      group.queued = undefined;
      this.refresh(group);
    }
  }
}

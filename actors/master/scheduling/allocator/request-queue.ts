/**
 * The queue of one framework's pending requests in one role. Equivalent requests of one user form a
 * group: they fit on the same agents and are subject to the same quotas, so only a group's first
 * request needs to be examined.
 */

import type { PendingRequest } from '../placement/request.ts';
import type { Policy, Queued } from '../policies/contract.ts';
import { byPriority } from '../policies/contract.ts';
import type { Account, Role } from '../roles/role.ts';
import type { EquivalenceClass } from './equivalence-class.ts';
import { Heap } from './heap.ts';

export class QueueEntry implements Queued {
  readonly request: PendingRequest;
  readonly group: RequestGroup;
  readonly priority: number;
  readonly order: number;
  /** The request was placed or withdrawn. */
  isRemoved = false;

  constructor(request: PendingRequest, group: RequestGroup) {
    this.request = request;
    this.group = group;
    this.priority = request.priority;
    this.order = request.order;
  }

  get share(): number {
    return this.group.requestClass.share;
  }
}

export class RequestGroup {
  readonly queue: RequestQueue;
  readonly requestClass: EquivalenceClass;
  /** Unique within the queue. */
  readonly key: string;
  readonly user: string;
  /** Number of pending requests. */
  size = 0;
  /** Resources reserved for the role may fit. They are tried before unreserved ones. */
  mayUseReserved = true;
  /** The role whose quota blocks the group. */
  blockedBy: Role | undefined;
  /** The group's entry in the queue's heap. */
  queued: QueueEntry | undefined;
  private heap = new Heap<QueueEntry>(byPriority);

  constructor(queue: RequestQueue, requestClass: EquivalenceClass, key: string, user: string) {
    this.queue = queue;
    this.requestClass = requestClass;
    this.key = key;
    this.user = user;
  }

  get first(): QueueEntry | undefined {
    const { heap } = this;
    // Lazy deletion: removed entries are dropped when they reach the top.
    while (heap.first?.isRemoved === true) heap.pop();
    return heap.first;
  }

  /** Whether the group is not known to be blocked. */
  get isReady(): boolean {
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
  generation = 0;
  /** The first entry of each group that was ready when it was pushed. Entries may be stale. */
  private ready: Heap<QueueEntry>;
  /** Cached head of the queue, which the policies read very often. */
  private cachedFirst: QueueEntry | undefined;

  constructor(account: Account, policy: Policy) {
    this.account = account;
    this.ready = new Heap<QueueEntry>(policy.isEarlier);
  }

  /** Undefined if no request can be placed now. */
  get first(): QueueEntry | undefined {
    const { cachedFirst } = this;
    if (cachedFirst === undefined || cachedFirst.isRemoved || !cachedFirst.group.isReady)
      this.cachedFirst = this.find();
    return this.cachedFirst;
  }

  private find(): QueueEntry | undefined {
    const { ready } = this;
    for (let entry = ready.first; entry !== undefined; entry = ready.first) {
      const { group } = entry;
      if (group.isReady && group.first === entry) return entry;
      ready.pop();
      if (group.queued === entry) group.queued = undefined;
    }
    return undefined;
  }

  /** Call when the group has become ready or its first entry has changed. */
  refresh(group: RequestGroup): void {
    const first = group.isReady ? group.first : undefined;
    if (first === undefined || group.queued === first) return;
    group.queued = first;
    this.cachedFirst = undefined;
    this.ready.push(first);
  }

  /** Rebuilds the heap in the policy's order. */
  reorder(policy: Policy): void {
    this.ready = new Heap<QueueEntry>(policy.isEarlier);
    this.cachedFirst = undefined;
    for (const group of this.groups.values()) {
      group.queued = undefined;
      this.refresh(group);
    }
  }
}

/**
 * The allocator's pending requests, indexed by queue (framework and role), by equivalence class
 * (equal demands) and by group (one user's requests of one class in one queue).
 *
 * The master makes two kinds of requests itself. A *promotion* asks for an allocation for a task
 * that runs on lent cpus. A *place* keeps the resources of a service's instance between its tasks.
 */
import { assert } from '#protocol/core/errors.ts';
import type { AgentId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import type { Places } from '../placement/places.ts';
import type { PendingRequest } from '../placement/request.ts';
import type { Policy } from '../policies/contract.ts';
import type { Role } from '../roles/role.ts';
import { EquivalenceClass, type GetAvailable, getClassKey } from './equivalence-class.ts';
import { getInstanceClassKey, InstanceClass, type InstanceClassDeps } from './instance-class.ts';
import { getPromotionClassKey, PromotionClass } from './promotion-class.ts';
import { QueueEntry, RequestGroup, RequestQueue } from './request-queue.ts';
import { RoleUsers, UserQueue } from './user-queues.ts';

/** Above every priority that a request can have. */
const NOMINATED_PRIORITY = 2_000_000;
const COMPARED_GROUPS_MAX = 8;

export interface PendingRequestsDeps extends InstanceClassDeps {
  readonly places: Places;
  readonly getAvailable: GetAvailable;
  readonly policy: () => Policy;
  /**
   * The set of users with pending requests in the role has changed, which affects its user limits.
   */
  readonly onUsersChanged: (role: Role) => void;
  readonly onGroupRemoved: (group: RequestGroup) => void;
  readonly onQueueRemoved: (queue: RequestQueue) => void;
}

export class PendingRequests {
  readonly queues = new Map<string, RequestQueue>();
  readonly classes = new Map<string, EquivalenceClass>();
  readonly instanceGroups = new Set<RequestGroup>();
  /** The groups whose requests have themselves opted in to lending. */
  readonly revocableGroups = new Set<RequestGroup>();
  /** The ids of the pending promotions, by agent. */
  private readonly promotions = new Map<AgentId, Set<RequestId>>();
  private readonly byPlace = new Map<string, readonly PendingRequest[]>();
  private readonly deps: PendingRequestsDeps;
  private readonly usersByRole = new Map<Role, RoleUsers>();
  private readonly entries = new Map<RequestId, QueueEntry>();

  constructor(deps: PendingRequestsDeps) {
    this.deps = deps;
  }

  get size(): number {
    return this.entries.size;
  }

  get(requestId: RequestId): QueueEntry | undefined {
    return this.entries.get(requestId);
  }

  listForPlace(placeId: string): readonly PendingRequest[] {
    return this.byPlace.get(placeId) ?? [];
  }

  listPromotions(agentId: AgentId): QueueEntry[] {
    return Array.from(this.promotions.get(agentId) ?? [], (id) => this.entries.get(id)!);
  }

  add(request: PendingRequest, priority = request.priority): QueueEntry {
    const { requestId, frameworkId, role, promotes } = request;
    assert(!this.entries.has(requestId), `request ${requestId} is already pending`);
    const requestClass = this.getOrCreateClass(request);
    const group =
      findGroupAmongFew(requestClass, request) ??
      this.getOrCreateGroup(this.getOrCreateQueue(frameworkId, role), requestClass, request);
    const entry = new QueueEntry(request, group, priority);
    this.entries.set(requestId, entry);
    group.add(entry);
    if (group.first === entry) group.queue.refresh(group);
    if (promotes !== undefined) {
      const { agentId } = promotes.pool;
      this.promotions.set(agentId, (this.promotions.get(agentId) ?? new Set()).add(requestId));
    }
    if (request.instance !== undefined) {
      const { placeId } = request.instance;
      this.byPlace.set(placeId, [...this.listForPlace(placeId), request]);
      this.instanceGroups.add(group);
    }
    return entry;
  }

  remove(entry: QueueEntry): void {
    const { request, group } = entry;
    const { queue, requestClass } = group;
    this.entries.delete(request.requestId);
    group.remove(entry);
    if (request.instance !== undefined) this.removeInstance(entry, request.instance.placeId);
    if (request.promotes !== undefined)
      this.removePromotion(request, request.promotes.pool.agentId);
    if (group.size > 0) {
      queue.refresh(group);
      return;
    }
    queue.groups.delete(group.key);
    this.revocableGroups.delete(group);
    requestClass.groups.delete(group);
    this.deps.onGroupRemoved(group);
    this.count(group, -1);
    if (--group.userQueue.groupCount === 0) this.removeUserQueue(group.userQueue);
    if (requestClass.groups.size === 0) {
      this.classes.delete(requestClass.key);
      this.deps.candidates.end(requestClass.search);
    }
    if (queue.groups.size > 0) return;
    this.queues.delete(getQueueKey(request.frameworkId, request.role));
    this.deps.onQueueRemoved(queue);
    this.deps.ledger.releaseAccount(queue.account);
  }

  /**
   * Moves the group's first requests to the head of its queue. Tasks are being preempted for them,
   * and another request of the role must not take the room that this frees.
   */
  nominate(group: RequestGroup, count: number): void {
    const requests: PendingRequest[] = [];
    for (let entry = group.first; entry && requests.length < count; entry = group.first) {
      requests.push(entry.request);
      group.remove(entry);
    }
    for (const request of requests) {
      const entry = new QueueEntry(request, group, NOMINATED_PRIORITY);
      this.entries.set(request.requestId, entry);
      group.add(entry);
    }
    group.queue.refresh(group);
  }

  /**
   * Counts pending requests other than promotions by role, including subroles. Takes time linear in
   * the number of queues and groups.
   */
  byRole(): ReadonlyMap<Role, number> {
    const counts = new Map<Role, number>();
    for (const { account, groups } of this.queues.values())
      for (const { size, isForPromotions } of groups.values())
        for (const role of isForPromotions ? [] : account.role.path)
          counts.set(role, (counts.get(role) ?? 0) + size);
    return counts;
  }

  /** Counts the framework's own requests, without those that the master makes for promotions and places. */
  countOf(frameworkId: FrameworkId): number {
    let count = 0;
    for (const { account, groups } of this.queues.values()) {
      if (account.frameworkId !== frameworkId) continue;
      for (const group of groups.values()) {
        if (group.isForInstances)
          count += [...group.entries()].filter(({ request }) => request.instance!.isTask).length;
        else if (!group.isForPromotions) count += group.size;
      }
    }
    return count;
  }

  /** Throws InvariantError. */
  invariants(): void {
    let waiting = 0;
    for (const queue of this.queues.values())
      for (const group of queue.groups.values()) waiting += group.size;
    assert(waiting === this.entries.size, 'every pending request must be in exactly one queue');
  }

  private removeInstance({ request, group }: QueueEntry, placeId: string): void {
    const others = this.listForPlace(placeId).filter((one) => one !== request);
    if (others.length > 0) this.byPlace.set(placeId, others);
    else this.byPlace.delete(placeId);
    if (group.size === 0) this.instanceGroups.delete(group);
  }

  private removePromotion({ requestId }: PendingRequest, agentId: AgentId): void {
    const ids = this.promotions.get(agentId)!;
    if (ids.delete(requestId) && ids.size === 0) this.promotions.delete(agentId);
  }

  private getOrCreateQueue(frameworkId: FrameworkId, role: string): RequestQueue {
    const key = getQueueKey(frameworkId, role);
    let queue = this.queues.get(key);
    if (queue === undefined) {
      const { ledger, policy } = this.deps;
      const account = ledger.acquireAccount(frameworkId, role);
      const roleUsers = this.usersByRole.get(account.role) ?? new RoleUsers(policy());
      this.usersByRole.set(account.role, roleUsers);
      queue = new RequestQueue(account, roleUsers);
      this.queues.set(key, queue);
    }
    return queue;
  }

  private getOrCreateClass(request: PendingRequest): EquivalenceClass {
    const owned = request.instance && this.deps.places.listOwned(request.instance);
    const getKey = request.promotes ? getPromotionClassKey : getClassKey;
    const key = owned ? getInstanceClassKey(request, owned) : getKey(request);
    let requestClass = this.classes.get(key);
    if (requestClass === undefined) {
      const { candidates, ledger, getAvailable } = this.deps;
      if (owned) requestClass = new InstanceClass(request, owned, this.deps);
      else if (request.promotes) requestClass = new PromotionClass(request, ledger, getAvailable);
      else requestClass = new EquivalenceClass(request, candidates, ledger, getAvailable);
      this.classes.set(key, requestClass);
    }
    return requestClass;
  }

  private getOrCreateGroup(
    queue: RequestQueue,
    requestClass: EquivalenceClass,
    { user, revocable, borrowsAfterMs }: PendingRequest,
  ): RequestGroup {
    const key = `${user} ${requestClass.key} ${revocable} ${borrowsAfterMs}`;
    let group = queue.groups.get(key);
    if (group === undefined) {
      group = new RequestGroup(this.getOrCreateUserQueue(queue, user), requestClass, key);
      group.userQueue.groupCount += 1;
      queue.groups.set(key, group);
      requestClass.groups.add(group);
      if (revocable === 'always') this.revocableGroups.add(group);
      this.count(group, 1);
    }
    return group;
  }

  private getOrCreateUserQueue(queue: RequestQueue, user: string): UserQueue {
    let userQueue = queue.users.get(user);
    if (userQueue === undefined) {
      userQueue = new UserQueue(queue, user, this.deps.ledger.fairShare);
      queue.users.set(user, userQueue);
      // A user can have requests in several frameworks of a role, with one user queue in each. The
      // role counts that user once, from the first of these queues until the last is removed.
      if (userQueue.usage.queues.length === 1) queue.roleUsers.count += 1;
    }
    return userQueue;
  }

  private removeUserQueue(userQueue: UserQueue): void {
    const { queue, usage } = userQueue;
    const { roleUsers } = queue;
    queue.users.delete(usage.user);
    this.deps.ledger.fairShare.removeQueue(usage, userQueue);
    // The heaps that order the role's users are updated lazily, and may still have this queue. It
    // is empty now, so updating it takes it out of them.
    userQueue.invalidate();
    roleUsers.flush();
    if (usage.queues.length === 0) roleUsers.count -= 1;
    if (roleUsers.count === 0) this.usersByRole.delete(queue.account.role);
  }

  private count({ queue, user }: RequestGroup, change: 1 | -1): void {
    const { role } = queue.account;
    for (const above of role.path) above.countPending(user, change);
    this.deps.onUsersChanged(role);
  }
}

/** Compares the fields of a queue's and a group's key, which is cheaper than building the keys. */
function findGroupAmongFew(
  { groups }: EquivalenceClass,
  request: PendingRequest,
): RequestGroup | undefined {
  if (groups.size > COMPARED_GROUPS_MAX) return undefined;
  for (const group of groups) {
    const other = group.first!.request;
    if (
      other.user === request.user &&
      other.role === request.role &&
      other.frameworkId === request.frameworkId &&
      other.revocable === request.revocable &&
      other.borrowsAfterMs === request.borrowsAfterMs
    )
      return group;
  }
  return undefined;
}

/** Also the key of offer queues. */
export function getQueueKey(frameworkId: FrameworkId, role: string): string {
  return `${frameworkId} ${role}`;
}

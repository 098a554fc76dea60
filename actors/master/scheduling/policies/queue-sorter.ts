/**
 * Orders the queues during one allocation round, like Mesos' sorter. If the policy ranks roles, the
 * sorter mirrors the role tree: each role has a heap of its children and its own queues. A
 * placement changes only the ranks on the path to the root.
 */

import { Heap } from '#actors/shared/heap.ts';
import type { Account, AllocationTotal, Role } from '../roles/role.ts';
import { isLess, type Policy, type Queued, type Rank } from './contract.ts';

interface SortableQueue {
  readonly account: Account;
  /** Undefined if the queue has nothing that can be placed. */
  readonly first: Queued | undefined;
  /**
   * Incremented each time the queue is added to the sorter. Entries with an older value are stale.
   */
  generation: number;
}

interface Entry<Queue> {
  readonly queue: Queue;
  readonly generation: number;
  readonly rank: Rank;
}

const byRank = (a: { readonly rank: Rank }, b: { readonly rank: Rank }) => isLess(a.rank, b.rank);

class Branch<Queue> {
  readonly heap = new Heap<Entry<Queue> | Branch<Queue>>(byRank);
  readonly parent: Branch<Queue> | undefined;
  /** Whether the branch is in its parent's heap, or will be put back before the next choice. */
  isInParent = false;
  private readonly policy: Policy;
  private readonly role: Role;
  private readonly allocated: AllocationTotal;
  private cachedRank: Rank | undefined;

  constructor(
    policy: Policy,
    role: Role,
    allocated: AllocationTotal,
    parent: Branch<Queue> | undefined,
  ) {
    this.policy = policy;
    this.role = role;
    this.allocated = allocated;
    this.parent = parent;
  }

  /** Computed lazily: the rank of an only child is never needed. */
  get rank(): Rank {
    this.cachedRank ??= this.policy.rankRole!(this.role, this.allocated);
    return this.cachedRank;
  }

  enter(): void {
    this.cachedRank = undefined;
    this.isInParent = true;
    this.parent!.heap.push(this);
  }
}

export class QueueSorter<Queue extends SortableQueue> {
  private readonly policy: Policy;
  private readonly root: Branch<Queue>;
  /** Each role has two branches: one for its subtree and one for its own queues. */
  private readonly branches = new Map<AllocationTotal, Branch<Queue>>();
  /** The queue that was popped last, and its branch. */
  private popped: Queue | undefined;
  private poppedFrom: Branch<Queue>;

  constructor(policy: Policy, root: Role) {
    this.policy = policy;
    this.root = new Branch(policy, root, root.allocated, undefined);
    this.poppedFrom = this.root;
  }

  /** Adding a queue again replaces its entry, since its head may have changed. */
  add(queue: Queue): void {
    const { account, first } = queue;
    if (first === undefined) return;
    const branch = queue === this.popped ? this.poppedFrom : this.getBranch(account);
    branch.heap.push({
      queue,
      generation: ++queue.generation,
      rank: this.policy.rankQueue(account, first),
    });
  }

  /** Removes and returns the queue to serve next. */
  next(): Queue | undefined {
    for (let branch = this.poppedFrom; branch.parent !== undefined; branch = branch.parent)
      if (branch.heap.size > 0) branch.enter();
      else branch.isInParent = false;
    this.poppedFrom = this.root;
    this.popped = this.popFrom(this.root);
    return this.popped;
  }

  private popFrom(branch: Branch<Queue>): Queue | undefined {
    const { heap } = branch;
    for (let first = heap.pop(); first !== undefined; first = heap.pop()) {
      if (first instanceof Branch) {
        const queue = this.popFrom(first);
        if (queue !== undefined) return queue;
        first.isInParent = false;
      } else if (first.generation === first.queue.generation && first.queue.first !== undefined) {
        this.poppedFrom = branch;
        return first.queue;
      }
    }
    return undefined;
  }

  private getBranch({ role }: Account): Branch<Queue> {
    if (this.policy.rankRole === undefined) return this.root;
    let branch = this.root;
    for (const above of role.path) branch = this.getOrCreateBranch(above, above.allocated, branch);
    return this.getOrCreateBranch(role, role.own, branch);
  }

  private getOrCreateBranch(
    role: Role,
    allocated: AllocationTotal,
    parent: Branch<Queue>,
  ): Branch<Queue> {
    const branch = this.branches.getOrInsertComputed(
      allocated,
      () => new Branch(this.policy, role, allocated, parent),
    );
    if (!branch.isInParent) branch.enter();
    return branch;
  }
}

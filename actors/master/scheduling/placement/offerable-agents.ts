/**
 * A linked list of the agents with offerable resources. Each offer-based framework has its own
 * cursor, and sees an agent again when that gains free resources. Full agents are unlinked for all
 * cursors at once, so 1,000 frameworks do not each scan 10,000 full agents.
 */
import type { Resources } from '#protocol/resources/resources.ts';
import type { ResourcePool } from '../ledger/ledger.ts';

/** A list node. The last node is an empty sentinel, which the next appended agent fills. */
interface ListNode {
  /** Undefined if the agent is full, is gone, or has moved to the end. */
  pool: ResourcePool | undefined;
  next: ListNode | undefined;
  /** Some cursor has moved past this node. */
  wasPassed: boolean;
}

export class OfferableAgents {
  private readonly isAllocatable: (free: Resources) => boolean;
  private first = createSentinel();
  private last = this.first;
  private readonly nodeByPool = new Map<ResourcePool, ListNode>();

  constructor(isAllocatable: (free: Resources) => boolean) {
    this.isAllocatable = isAllocatable;
  }

  get isEmpty(): boolean {
    return this.findFrom().next === undefined;
  }

  /** Call when the pool has gained free resources. */
  onCapacityIncreased(pool: ResourcePool): void {
    // No cursor has passed the node, so all will still reach it.
    if (this.nodeByPool.get(pool)?.wasPassed === false) return;
    this.forget(pool);
    const { last } = this;
    last.pool = pool;
    last.next = createSentinel();
    this.last = last.next;
    this.nodeByPool.set(pool, last);
  }

  forget(pool: ResourcePool): void {
    const node = this.nodeByPool.get(pool);
    if (node === undefined) return;
    node.pool = undefined;
    this.nodeByPool.delete(pool);
  }

  /** Returns the first node at or after `start` with offerable resources, or the sentinel. */
  findFrom(start = this.first): ListNode {
    let found = start;
    for (; found.next !== undefined; found = found.next) {
      const { pool } = found;
      if (pool === undefined) continue;
      if (this.isAllocatable(pool.free)) break;
      this.forget(pool);
    }
    // Path compression: later cursors skip the empty nodes.
    for (let passed = start; passed !== found;) {
      const { next } = passed;
      passed.next = found;
      passed = next!;
    }
    if (start === this.first) this.first = found;
    return found;
  }
}

/** One framework's position in the list. */
export class OfferCursor {
  private readonly offerableAgents: OfferableAgents;
  private readonly accepts: (pool: ResourcePool) => boolean;
  /** Undefined at the start of the list. */
  private node: ListNode | undefined;

  constructor(offerableAgents: OfferableAgents, accepts: (pool: ResourcePool) => boolean) {
    this.offerableAgents = offerableAgents;
    this.accepts = accepts;
  }

  /** Whether the cursor has reached the end of the list. */
  get isAtEnd(): boolean {
    return this.currentNode().next === undefined;
  }

  /** Returns the next acceptable pool; undefined until some agent gains free resources. */
  next(): ResourcePool | undefined {
    for (let node = this.currentNode(); node.next !== undefined; node = this.currentNode()) {
      if (this.accepts(node.pool!)) return node.pool;
      node.wasPassed = true;
      this.node = node.next;
    }
    return undefined;
  }

  /** Restarts from the beginning, because the predicate has changed. */
  reset(): void {
    this.node = undefined;
  }

  private currentNode(): ListNode {
    this.node = this.offerableAgents.findFrom(this.node);
    return this.node;
  }
}

function createSentinel(): ListNode {
  return { pool: undefined, next: undefined, wasPassed: false };
}

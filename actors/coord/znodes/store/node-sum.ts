/**
 * The sum of the hashes of all nodes, updated lazily: a node that is written a hundred times
 * between two digests is hashed once.
 */
import { HashSum } from '../model/hash.ts';
import { type NodeStore, narrow } from './node-store.ts';
import { Znode } from './znode.ts';

/** Values of the column `sum`. */
const GONE = 0;
const DIRTY = 1;
const IN_SUM = 2;

/** Dirty nodes are hashed at these limits, so that hashing causes no noticeable pause. */
const DIRTY_NODES_MAX = 4096;
const DIRTY_BYTES_MAX = 1024 * 1024;

export class NodeSum {
  private readonly store: NodeStore;
  private readonly sum = new HashSum();
  /** Numbers of the nodes to hash. Some may have been deleted since, and their rows reused. */
  private dirty: number[] = [];
  private dirtyBytes = 0;

  constructor(store: NodeStore) {
    this.store = store;
  }

  /** Adds a new node, or one restored by a rollback. */
  add(node: Znode): void {
    this.markDirty(node, node.dataLength);
  }

  /**
   * Must be called before a node changes, while no other node is partly changed. `bytes` is the
   * size of its new data, if any.
   */
  beforeChange(node: Znode, bytes = 0): void {
    if (this.dirty.length >= DIRTY_NODES_MAX || this.dirtyBytes >= DIRTY_BYTES_MAX)
      this.hashDirty();
    if (this.store.getColumn(node.number, narrow.sum) === IN_SUM) {
      this.sum.subtract(node.hashHigh, node.hashLow);
      this.markDirty(node, bytes);
    } else this.dirtyBytes += bytes;
  }

  remove(node: Znode): void {
    if (this.store.getColumn(node.number, narrow.sum) === IN_SUM)
      this.sum.subtract(node.hashHigh, node.hashLow);
    this.store.setColumn(node.number, narrow.sum, GONE);
  }

  /** Returns the sum of the current hashes of all nodes. */
  compute(): HashSum {
    this.hashDirty();
    return this.sum;
  }

  private markDirty({ number }: Znode, bytes: number): void {
    this.store.setColumn(number, narrow.sum, DIRTY);
    this.dirty.push(number);
    this.dirtyBytes += bytes;
  }

  private hashDirty(): void {
    const { store } = this;
    for (const number of this.dirty) {
      if (store.getColumn(number, narrow.sum) !== DIRTY) continue;
      const node = new Znode(store, number);
      node.hash();
      this.sum.add(node.hashHigh, node.hashLow);
      store.setColumn(number, narrow.sum, IN_SUM);
    }
    this.dirty = [];
    this.dirtyBytes = 0;
  }
}

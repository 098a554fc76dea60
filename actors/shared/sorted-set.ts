/** A block is split at this size, so that an insertion moves few items. */
const BLOCK_ITEMS_MAX = 512;

/**
 * A sorted set in which no change or page costs more as the set grows. `isBefore` must order any two
 * different items, and its result must not change.
 */
export class SortedSet<Key, Item extends Key = Key> implements Iterable<Item> {
  /** No block is empty. */
  private readonly blocks: Item[][] = [];
  private readonly isBefore: (a: Key, b: Key) => boolean;

  constructor(isBefore: (a: Key, b: Key) => boolean) {
    this.isBefore = isBefore;
  }

  add(item: Item): void {
    const index = this.findBlock(item);
    const block = this.blocks[index];
    if (block === undefined) {
      this.blocks.push([item]);
      return;
    }
    const at = this.findFirstNotBefore(block, item);
    if (block[at] === item) return;
    block.splice(at, 0, item);
    if (block.length >= BLOCK_ITEMS_MAX)
      this.blocks.splice(index + 1, 0, block.splice(BLOCK_ITEMS_MAX / 2));
  }

  delete(item: Item): void {
    const index = this.findBlock(item);
    const block = this.blocks[index] ?? [];
    const at = this.findFirstNotBefore(block, item);
    if (block[at] !== item) return;
    if (block.length === 1) this.blocks.splice(index, 1);
    else block.splice(at, 1);
  }

  /** Returns the first `limit` items that follow `key`. */
  listAfter(key: Key, limit: number): Item[] {
    const items: Item[] = [];
    const first = this.findBlock(key);
    for (let index = first; index < this.blocks.length && items.length < limit; index++) {
      const block = this.blocks[index]!;
      let at = index === first ? this.findFirstNotBefore(block, key) : 0;
      if (at < block.length && !this.isBefore(key, block[at]!)) at += 1;
      while (at < block.length && items.length < limit) items.push(block[at++]!);
    }
    return items;
  }

  /** Returns the last `limit` items that precede `key`, in descending order. */
  listBefore(key: Key, limit: number): Item[] {
    const items: Item[] = [];
    const last = this.findBlock(key);
    for (let index = last; index >= 0 && items.length < limit; index--) {
      const block = this.blocks[index] ?? [];
      let at = index === last ? this.findFirstNotBefore(block, key) : block.length;
      while (at > 0 && items.length < limit) items.push(block[--at]!);
    }
    return items;
  }

  *[Symbol.iterator](): Iterator<Item> {
    for (const block of this.blocks) yield* block;
  }

  /** Returns the last block that starts at or before `key`, or else the first. */
  private findBlock(key: Key): number {
    let low = 0;
    let high = this.blocks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.isBefore(key, this.blocks[middle]![0]!)) high = middle - 1;
      else low = middle;
    }
    return low;
  }

  private findFirstNotBefore(block: readonly Item[], key: Key): number {
    let low = 0;
    let high = block.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.isBefore(block[middle]!, key)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

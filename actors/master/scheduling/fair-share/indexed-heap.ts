/** A binary heap whose items know their position, so that they can change their key or leave. */

export interface Indexed {
  /** The item's index in each heap that it can be in; -1 while it is not. */
  readonly positions: number[];
}

export class IndexedHeap<Item extends Indexed> {
  private readonly items: Item[] = [];
  /** Which of an item's `positions` belongs to this heap. */
  private readonly slot: number;
  private readonly isBefore: (a: Item, b: Item) => boolean;

  constructor(slot: number, isBefore: (a: Item, b: Item) => boolean) {
    this.slot = slot;
    this.isBefore = isBefore;
  }

  get first(): Item | undefined {
    return this.items.length === 0 ? undefined : this.items[0];
  }

  /** Adds the item, or moves it after its key has changed. Only its key may have changed. */
  update(item: Item): void {
    const index = item.positions[this.slot]!;
    this.settle(item, index === -1 ? this.items.push(item) - 1 : index);
  }

  remove(item: Item): void {
    const index = item.positions[this.slot]!;
    if (index === -1) return;
    item.positions[this.slot] = -1;
    const last = this.items.pop()!;
    if (last !== item) this.settle(last, index);
  }

  private settle(item: Item, from: number): void {
    const { items, isBefore } = this;
    let index = from;
    while (index > 0 && isBefore(item, items[(index - 1) >> 1]!)) {
      this.put(items[(index - 1) >> 1]!, index);
      index = (index - 1) >> 1;
    }
    for (let left = 2 * index + 1; index >= from && left < items.length; left = 2 * index + 1) {
      const right = left + 1;
      const child = right < items.length && isBefore(items[right]!, items[left]!) ? right : left;
      if (!isBefore(items[child]!, item)) break;
      this.put(items[child]!, index);
      index = child;
    }
    this.put(item, index);
  }

  private put(item: Item, index: number): void {
    this.items[index] = item;
    item.positions[this.slot] = index;
  }
}

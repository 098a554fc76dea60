/** Few, so that the array of a busy queue stays young: to put something into an old one costs V8 more. */
const TAKEN_MAX = 64;

/** A queue whose head is taken without moving the rest; the space of taken items is given back in pieces. */
export class Fifo<Item> {
  private items: (Item | undefined)[] = [];
  private head = 0;

  get length(): number {
    return this.items.length - this.head;
  }

  push(item: Item): void {
    this.items.push(item);
  }

  peek(): Item | undefined {
    return this.items[this.head];
  }

  shift(): Item | undefined {
    const item = this.items[this.head];
    if (item === undefined) return undefined;
    // Otherwise it outlives the young generation, with all that it holds.
    this.items[this.head] = undefined;
    this.head += 1;
    if (this.head >= TAKEN_MAX && this.head * 2 >= this.items.length) {
      this.items = this.items.slice(this.head);
      this.head = 0;
    }
    return item;
  }

  /** Takes out what matches, in order. */
  remove(matches: (item: Item) => boolean): Item[] {
    const removed: Item[] = [];
    const kept: Item[] = [];
    for (let index = this.head; index < this.items.length; index++) {
      const item = this.items[index] as Item;
      (matches(item) ? removed : kept).push(item);
    }
    if (removed.length > 0) {
      this.items = kept;
      this.head = 0;
    }
    return removed;
  }

  takeAll(): Item[] {
    const all = this.items.slice(this.head) as Item[];
    this.items = [];
    this.head = 0;
    return all;
  }
}

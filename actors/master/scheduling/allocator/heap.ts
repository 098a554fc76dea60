/**
 * The least by `isBefore` is the first. What comes in its order, as most does, stands in a row and costs one comparison;
 * the rest is in a binary heap.
 */
export class Heap<Item> {
  private readonly isBefore: (a: Item, b: Item) => boolean;
  /** In order, from `start` on. */
  private row: Item[] = [];
  private start = 0;
  private readonly others: Item[] = [];

  constructor(isBefore: (a: Item, b: Item) => boolean) {
    this.isBefore = isBefore;
  }

  get size(): number {
    return this.row.length - this.start + this.others.length;
  }

  get first(): Item | undefined {
    return this.isOtherFirst() ? this.others[0] : this.row[this.start];
  }

  push(item: Item): void {
    const { row } = this;
    const last = row.at(-1);
    if (last === undefined || !this.isBefore(item, last)) row.push(item);
    else this.rise(item);
  }

  /** The first one leaves. */
  take(): Item | undefined {
    if (this.isOtherFirst()) return this.takeOther();
    if (this.row.length <= 1) return this.row.pop();
    const first = this.row[this.start++];
    // What has left must not outgrow what is there.
    if (2 * this.start >= this.row.length) {
      this.row = this.row.slice(this.start);
      this.start = 0;
    }
    return first;
  }

  /** In no order. */
  *[Symbol.iterator](): Generator<Item> {
    for (let index = this.start; index < this.row.length; index++) yield this.row[index]!;
    yield* this.others;
  }

  private isOtherFirst(): boolean {
    const other = this.others[0];
    if (other === undefined) return false;
    return this.start === this.row.length || this.isBefore(other, this.row[this.start]!);
  }

  private takeOther(): Item {
    const first = this.others[0]!;
    const last = this.others.pop()!;
    if (this.others.length > 0) this.sink(last);
    return first;
  }

  /** From the end to its place. */
  private rise(item: Item): void {
    const { others } = this;
    let index = others.length;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!this.isBefore(item, others[parent]!)) break;
      others[index] = others[parent]!;
      index = parent;
    }
    others[index] = item;
  }

  /** From the top, which is empty, to its place. */
  private sink(item: Item): void {
    const { others } = this;
    let index = 0;
    for (let left = 1; left < others.length; left = 2 * index + 1) {
      const right = left + 1;
      const child =
        right < others.length && this.isBefore(others[right]!, others[left]!) ? right : left;
      if (!this.isBefore(others[child]!, item)) break;
      others[index] = others[child]!;
      index = child;
    }
    others[index] = item;
  }
}

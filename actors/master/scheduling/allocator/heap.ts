/**
 * The least by `isBefore` is the first. What comes in its order, as most does, stands in a row and costs one comparison;
 * the rest is in a binary heap.
 */
export class Heap<Item> {
  private readonly isBefore: (a: Item, b: Item) => boolean;
  /** In order, from `start` on. */
  private sorted: Item[] = [];
  private start = 0;
  private readonly heap: Item[] = [];

  constructor(isBefore: (a: Item, b: Item) => boolean) {
    this.isBefore = isBefore;
  }

  get size(): number {
    return this.sorted.length - this.start + this.heap.length;
  }

  get first(): Item | undefined {
    return this.isHeapFirst() ? this.heap[0] : this.sorted[this.start];
  }

  push(item: Item): void {
    const { sorted } = this;
    const last = sorted.at(-1);
    if (last === undefined || !this.isBefore(item, last)) sorted.push(item);
    else this.siftUp(item);
  }

  /** The first one leaves. */
  pop(): Item | undefined {
    if (this.isHeapFirst()) return this.popHeap();
    if (this.sorted.length <= 1) return this.sorted.pop();
    const first = this.sorted[this.start++];
    // What has left must not outgrow what is there.
    if (2 * this.start >= this.sorted.length) {
      this.sorted = this.sorted.slice(this.start);
      this.start = 0;
    }
    return first;
  }

  /** In no order. */
  *[Symbol.iterator](): Generator<Item> {
    for (let index = this.start; index < this.sorted.length; index++) yield this.sorted[index]!;
    yield* this.heap;
  }

  private isHeapFirst(): boolean {
    const other = this.heap[0];
    if (other === undefined) return false;
    return this.start === this.sorted.length || this.isBefore(other, this.sorted[this.start]!);
  }

  private popHeap(): Item {
    const first = this.heap[0]!;
    const last = this.heap.pop()!;
    if (this.heap.length > 0) this.siftDown(last);
    return first;
  }

  /** From the end to its place. */
  private siftUp(item: Item): void {
    const { heap } = this;
    let index = heap.length;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if (!this.isBefore(item, heap[parent]!)) break;
      heap[index] = heap[parent]!;
      index = parent;
    }
    heap[index] = item;
  }

  /** From the top, which is empty, to its place. */
  private siftDown(item: Item): void {
    const { heap } = this;
    let index = 0;
    for (let left = 1; left < heap.length; left = 2 * index + 1) {
      const right = left + 1;
      const child = right < heap.length && this.isBefore(heap[right]!, heap[left]!) ? right : left;
      if (!this.isBefore(heap[child]!, item)) break;
      heap[index] = heap[child]!;
      index = child;
    }
    heap[index] = item;
  }
}

/**
 * A priority queue for mostly ordered input. Items that arrive in order are appended to a sorted array, at the cost of
 * one comparison; only the others go into a binary heap. With a plain binary heap (the package heap-js), placements in
 * `npm run bench -- scheduler` took 12 to 23 % more cpu time, depending on the policy.
 */
export class Heap<Item> {
  private readonly isBefore: (a: Item, b: Item) => boolean;
  /** Sorted. The items before `start` are already popped. */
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

  /** Removes and returns the first item. */
  pop(): Item | undefined {
    if (this.isHeapFirst()) return this.popHeap();
    if (this.sorted.length <= 1) return this.sorted.pop();
    const first = this.sorted[this.start++];
    // Compact when half of the array is popped.
    if (2 * this.start >= this.sorted.length) {
      this.sorted = this.sorted.slice(this.start);
      this.start = 0;
    }
    return first;
  }

  /** Iterates in no particular order. */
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

  /** Inserts the item at the bottom of the heap and moves it up. */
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

  /** Inserts the item at the vacant root and moves it down. */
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

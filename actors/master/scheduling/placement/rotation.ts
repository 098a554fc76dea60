/**
 * An ordered set for round robin. A built-in `Set` leaves a hole for each member that is moved to
 * the end, and reading its first member skips all holes, which is slow with thousands of agents.
 */

interface Link<Item> {
  readonly item: Item;
  previous: Link<Item> | undefined;
  next: Link<Item> | undefined;
}

export class Rotation<Item> {
  private readonly links = new Map<Item, Link<Item>>();
  private head: Link<Item> | undefined;
  private tail: Link<Item> | undefined;

  get size(): number {
    return this.links.size;
  }

  get first(): Item | undefined {
    return this.head?.item;
  }

  /** Appends the item. An existing member keeps its position. */
  add(item: Item): void {
    if (this.links.has(item)) return;
    const link = { item, previous: undefined, next: undefined };
    this.links.set(item, link);
    this.append(link);
  }

  /** Adds the item if it is not a member. */
  moveToEnd(item: Item): void {
    const link = this.links.get(item);
    if (link === undefined) {
      this.add(item);
      return;
    }
    this.unlink(link);
    this.append(link);
  }

  delete(item: Item): void {
    const link = this.links.get(item);
    if (link === undefined) return;
    this.links.delete(item);
    this.unlink(link);
  }

  clear(): void {
    this.links.clear();
    this.head = undefined;
    this.tail = undefined;
  }

  /** Iterates in order. During iteration, only the item that was just yielded may be deleted. */
  *[Symbol.iterator](): Generator<Item> {
    for (let link = this.head; link !== undefined; link = link.next) yield link.item;
  }

  private append(link: Link<Item>): void {
    link.previous = this.tail;
    link.next = undefined;
    if (this.tail === undefined) this.head = link;
    else this.tail.next = link;
    this.tail = link;
  }

  private unlink({ previous, next }: Link<Item>): void {
    if (previous === undefined) this.head = next;
    else previous.next = next;
    if (next === undefined) this.tail = previous;
    else next.previous = previous;
  }
}

/** A block is split at this size, so that an insertion moves few names. */
const BLOCK_NAMES_MAX = 512;

/**
 * A set of names or paths in byte order, in which no change or page costs more as the set grows.
 * Valid names contain no surrogates, so JavaScript's string order equals UTF-8 byte order.
 */
export class SortedNames implements Iterable<string> {
  /** No block is empty. */
  private readonly blocks: string[][] = [];

  add(name: string): void {
    const index = this.findBlock(name);
    const block = this.blocks[index];
    if (block === undefined) {
      this.blocks.push([name]);
      return;
    }
    const at = firstNotBefore(block, name);
    if (block[at] === name) return;
    block.splice(at, 0, name);
    if (block.length >= BLOCK_NAMES_MAX)
      this.blocks.splice(index + 1, 0, block.splice(BLOCK_NAMES_MAX / 2));
  }

  delete(name: string): void {
    const index = this.findBlock(name);
    const block = this.blocks[index] ?? [];
    const at = firstNotBefore(block, name);
    if (block[at] !== name) return;
    if (block.length === 1) this.blocks.splice(index, 1);
    else block.splice(at, 1);
  }

  /** Returns a copy of the first `limit` names that are greater than `after`. */
  list(after = '', limit = Number.POSITIVE_INFINITY): string[] {
    const names: string[] = [];
    const first = this.findBlock(after);
    for (let index = first; index < this.blocks.length && names.length < limit; index++) {
      const block = this.blocks[index]!;
      let at = index === first ? firstNotBefore(block, after) : 0;
      if (block[at] === after) at += 1;
      while (at < block.length && names.length < limit) names.push(block[at++]!);
    }
    return names;
  }

  *[Symbol.iterator](): Iterator<string> {
    for (const block of this.blocks) yield* block;
  }

  /** Returns the last block that starts at or before `name`, or else the first. */
  private findBlock(name: string): number {
    let low = 0;
    let high = this.blocks.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (name < this.blocks[middle]![0]!) high = middle - 1;
      else low = middle;
    }
    return low;
  }
}

/** Binary search: index of the first name that is not less than `name`. */
function firstNotBefore(names: readonly string[], name: string): number {
  let low = 0;
  let high = names.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (names[middle]! < name) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * The names of one node's children, in byte order.
 *
 * Names are sorted on first use. Later changes are recorded and merged in on the next read, so a
 * list of 100,000 that is read after each change is copied rather than sorted again.
 */
export class ChildNames {
  private sorted: readonly string[] | undefined = undefined;
  /** Names added (true) or removed (false) since `sorted` was built. */
  private changes: Map<string, boolean> | undefined = undefined;

  /**
   * `all` returns the unsorted names when a full sort is needed. Valid names contain no surrogates,
   * so JavaScript's string order equals UTF-8 byte order. The caller must not modify the result.
   */
  inOrder(all: () => string[]): readonly string[] {
    if (this.sorted === undefined) this.sorted = all().sort();
    else if (this.changes !== undefined) this.sorted = mergeChanges(this.sorted, this.changes);
    this.changes = undefined;
    return this.sorted;
  }

  recordChange(name: string, exists: boolean): void {
    if (this.sorted === undefined) return;
    this.changes ??= new Map();
    this.changes.set(name, exists);
    // After many changes without a read, a full sort is as fast and needs no memory until then.
    if (this.changes.size > 16 + this.sorted.length / 4) {
      this.sorted = undefined;
      this.changes = undefined;
    }
  }
}

function mergeChanges(
  sorted: readonly string[],
  changes: ReadonlyMap<string, boolean>,
): readonly string[] {
  const result: string[] = [];
  let next = 0;
  for (const name of [...changes.keys()].sort()) {
    const end = firstNotBefore(sorted, name, next);
    while (next < end) result.push(sorted[next++]!);
    if (sorted[next] === name) next += 1;
    if (changes.get(name) === true) result.push(name);
  }
  while (next < sorted.length) result.push(sorted[next++]!);
  return result;
}

/** Binary search: index of the first name from `start` on that is not less than `name`. */
export function firstNotBefore(names: readonly string[], name: string, start = 0): number {
  let low = start;
  let high = names.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (names[middle]! < name) low = middle + 1;
    else high = middle;
  }
  return low;
}

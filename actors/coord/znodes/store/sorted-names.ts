import { SortedSet } from '#actors/shared/sorted-set.ts';

const isBefore = (a: string, b: string) => a < b;

/**
 * A set of names or paths in byte order. Valid names contain no surrogates, so JavaScript's string
 * order equals UTF-8 byte order.
 */
export class SortedNames extends SortedSet<string> {
  constructor() {
    super(isBefore);
  }

  /** Returns a copy of the first `limit` names that are greater than `after`. */
  list(after = '', limit = Number.POSITIVE_INFINITY): string[] {
    return this.listAfter(after, limit);
  }
}

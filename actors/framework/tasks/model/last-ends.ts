import { BoundedMap } from '#actors/shared/bounded-map.ts';
import { limits } from '#protocol/core/limits.ts';

/** In the stored entries, this stands for all evicted owners. It is no valid user name. */
const OTHERS = '';

/**
 * The number of each owner's last end. Users come and go, so it keeps only the most recent owners.
 * For the others it has an upper bound: a reader then searches further than necessary, where with 0
 * it would miss their ends without notice.
 */
export class LastEnds {
  private ofOthers = 0;
  private readonly byOwner = new BoundedMap<string, number>(2 * limits.users, (number) =>
    this.raise(OTHERS, number),
  );

  get(owner: string): number {
    return this.byOwner.get(owner) ?? this.ofOthers;
  }

  raise(owner: string, number: number): void {
    const highest = Math.max(this.get(owner), number);
    this.byOwner.delete(owner);
    if (owner === OTHERS) this.ofOthers = highest;
    else this.byOwner.set(owner, highest);
  }

  /** Passing the entries to `raise`, in this order, restores the table. */
  *[Symbol.iterator](): Generator<[owner: string, number: number]> {
    yield* this.byOwner;
    if (this.ofOthers > 0) yield [OTHERS, this.ofOthers];
  }
}

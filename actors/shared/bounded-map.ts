/**
 * A Map that evicts its oldest entry when it exceeds `sizeMax`, in amortized constant time. As in
 * any Map, setting an existing key does not move it: delete it first to make it the newest.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  sizeMax: number;
  private readonly onEvicted: ((value: Value, key: Key) => void) | undefined;
  /**
   * V8 leaves a hole for each deleted entry until it rebuilds the table, and a new iterator walks
   * over all of them. So we keep one, which has passed only entries that we have evicted.
   */
  private oldest: Iterator<[Key, Value]> | undefined;
  private writes = 0;

  constructor(sizeMax: number, onEvicted?: (value: Value, key: Key) => void) {
    super();
    this.sizeMax = sizeMax;
    this.onEvicted = onEvicted;
  }

  override set(key: Key, value: Value): this {
    super.set(key, value);
    // An iterator that is not advanced keeps every table alive that V8 has built since. That would
    // be a leak in a map that was full once, so we drop the iterator from time to time.
    if (++this.writes % this.sizeMax === 0) this.oldest = undefined;
    while (this.size > this.sizeMax) {
      this.oldest ??= this.entries();
      const [oldestKey, oldestValue] = this.oldest.next().value;
      this.delete(oldestKey);
      this.onEvicted?.(oldestValue, oldestKey);
    }
    return this;
  }
}

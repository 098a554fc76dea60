/** V8 copies a whole `Map` when it grows or shrinks, which takes about 30 ms at this size. */
const SEGMENT_ENTRIES_MAX = 2 ** 18;

/**
 * A map that may get millions of entries without a long pause. A lookup tries each segment, and
 * nearly all maps have only one. Iterations survive changes, as those of a `Map` do.
 */
export class SegmentedMap<Key, Value extends NonNullable<unknown>> {
  private readonly segments = [new Map<Key, Value>()];
  private readonly segmentEntriesMax: number;

  constructor(segmentEntriesMax = SEGMENT_ENTRIES_MAX) {
    this.segmentEntriesMax = segmentEntriesMax;
  }

  get size(): number {
    let size = 0;
    for (const segment of this.segments) size += segment.size;
    return size;
  }

  get(key: Key): Value | undefined {
    const { segments } = this;
    let value = segments[0]!.get(key);
    for (let at = 1; value === undefined && at < segments.length; at++)
      value = segments[at]!.get(key);
    return value;
  }

  /** The key must not be in the map. */
  add(key: Key, value: Value): void {
    const segment = this.segments.find(({ size }) => size < this.segmentEntriesMax);
    if (segment === undefined) this.segments.push(new Map([[key, value]]));
    else segment.set(key, value);
  }

  delete(key: Key): void {
    for (const segment of this.segments) if (segment.delete(key)) return;
  }

  *keys(): Generator<Key> {
    for (const segment of this.segments) yield* segment.keys();
  }

  *values(): Generator<Value> {
    for (const segment of this.segments) yield* segment.values();
  }
}

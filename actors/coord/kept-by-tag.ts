/**
 * Operations by their tags, which count upwards. Not a `Map`: one that is a queue makes its table anew every few hundred
 * entries, and V8 keeps all that stood in a former table until its next full collection.
 */
export class KeptByTag<Value extends { readonly tag: number }> {
  size = 0;
  /** By the lowest bits of the tag; at least half are free. */
  private places = new Array<Value | undefined>(64).fill(undefined);
  private lastTag: number;

  /** Tags have 32 bits, and begin behind this one. */
  constructor(lastTag: number) {
    this.lastTag = lastTag >>> 0;
  }

  /** One that nothing here has. It can be added until the next one is taken. */
  takeTag(): number {
    do this.lastTag = (this.lastTag + 1) >>> 0;
    while (this.places[this.placeOf(this.lastTag)] !== undefined);
    return this.lastTag;
  }

  get(tag: number): Value | undefined {
    const value = this.places[this.placeOf(tag)];
    return value?.tag === tag ? value : undefined;
  }

  add(value: Value): void {
    this.places[this.placeOf(value.tag)] = value;
    this.size += 1;
    if (2 * this.size <= this.places.length) return;
    const before = this.places;
    this.places = new Array<Value | undefined>(2 * before.length).fill(undefined);
    for (const kept of before) if (kept !== undefined) this.places[this.placeOf(kept.tag)] = kept;
  }

  /** It must be here. */
  delete({ tag }: Value): void {
    this.places[this.placeOf(tag)] = undefined;
    this.size -= 1;
  }

  /** How many tags were taken since. */
  ageOf({ tag }: Value): number {
    return (this.lastTag - tag) >>> 0;
  }

  /** In no order. */
  some(holds: (value: Value) => boolean): boolean {
    return this.places.some((value) => value !== undefined && holds(value));
  }

  oldestFirst(): Value[] {
    const all = this.places.filter((value) => value !== undefined);
    return all.sort((a, b) => this.ageOf(b) - this.ageOf(a));
  }

  private placeOf(tag: number): number {
    return tag & (this.places.length - 1);
  }
}

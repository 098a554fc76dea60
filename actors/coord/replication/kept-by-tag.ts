/**
 * Operations by their tags, which count upwards. Not a `Map`: one that is a queue makes its table again every few hundred
 * entries, and V8 keeps all that stood in a former table until its next full collection.
 */

/** Tags begin again behind it. A larger one would be an object of its own for V8, wherever it is kept. */
const TAG_MAX = 0x7fff_ffff;
const PLACES_FIRST = 64;
/** When a burst is over. */
const PLACES_KEPT = 2048;

function freePlaces<Value>(count: number): (Value | undefined)[] {
  return new Array(count).fill(undefined);
}

export class KeptByTag<Value extends { readonly tag: number }> {
  size = 0;
  /** By the lowest bits of the tag; at least half are free. */
  private places = freePlaces<Value>(PLACES_FIRST);
  /** Of what stands or stood in each place. Most that are asked for are another member's: no value is fetched for them. */
  private tags = new Int32Array(PLACES_FIRST);
  private lastTag: number;

  /** Tags begin behind this one. */
  constructor(lastTag: number) {
    this.lastTag = lastTag & TAG_MAX;
  }

  /** One that nothing here has. It can be added until the next one is taken. */
  takeTag(): number {
    do this.lastTag = (this.lastTag + 1) & TAG_MAX;
    while (this.places[this.placeOf(this.lastTag)] !== undefined);
    return this.lastTag;
  }

  get(tag: number): Value | undefined {
    const place = this.placeOf(tag);
    return this.tags[place] === tag ? this.places[place] : undefined;
  }

  add(value: Value): void {
    this.put(value);
    this.size += 1;
    if (2 * this.size > this.places.length) this.resize(2 * this.places.length);
  }

  /** It must be here. */
  delete({ tag }: Value): void {
    this.places[this.placeOf(tag)] = undefined;
    this.size -= 1;
    if (this.size === 0 && this.places.length > PLACES_KEPT) this.resize(PLACES_KEPT);
  }

  /** Of those that came before `than`; the nearest are asked first. */
  someOlder(than: Value, holds: (value: Value) => boolean): boolean {
    const age = this.ageOf(than);
    for (let back = 1; back < this.places.length; back++) {
      const value = this.places[this.placeOf(than.tag - back)];
      if (value !== undefined && this.ageOf(value) > age && holds(value)) return true;
    }
    return false;
  }

  oldestFirst(): Value[] {
    const all = this.places.filter((value) => value !== undefined);
    return all.sort((a, b) => this.ageOf(b) - this.ageOf(a));
  }

  private put(value: Value): void {
    const place = this.placeOf(value.tag);
    this.places[place] = value;
    this.tags[place] = value.tag;
  }

  private resize(count: number): void {
    const before = this.places;
    this.places = freePlaces(count);
    this.tags = new Int32Array(count);
    for (const kept of before) if (kept !== undefined) this.put(kept);
  }

  /** How many tags were taken since. */
  private ageOf({ tag }: Value): number {
    return (this.lastTag - tag) & TAG_MAX;
  }

  private placeOf(tag: number): number {
    return tag & (this.places.length - 1);
  }
}

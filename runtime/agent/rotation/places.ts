/**
 * How far the readers of one stream have come. They have no names: a read is taken for the next one of whoever was
 * nearest before it.
 */
const READERS_MAX = 32;

export class Places {
  /** By offset. */
  private places: { readonly offset: number; readonly untilMs: number }[] = [];

  /** Somebody has all before `offset`, and is waited for until `untilMs`. */
  reached(offset: number, untilMs: number): void {
    const nearest = this.places.findLastIndex((place) => place.offset <= offset);
    if (nearest >= 0) this.places[nearest] = { offset, untilMs };
    else if (this.places.unshift({ offset, untilMs }) > READERS_MAX) this.places.pop();
  }

  /** The offset of the slowest one who is still waited for. */
  slowest(nowMs: number): number | undefined {
    this.places = this.places.filter(({ untilMs }) => untilMs > nowMs);
    return this.places[0]?.offset;
  }
}

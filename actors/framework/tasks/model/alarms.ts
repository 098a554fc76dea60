/** Things that wait for a time, each for one. A look costs nothing while none is due. */
export class Alarms<Item> {
  private readonly times = new Map<Item, number>();
  /** None is due before. */
  private nextMs = Number.POSITIVE_INFINITY;

  /** Undefined: it waits no more. */
  set(item: Item, atMs: number | undefined): void {
    if (atMs === undefined) this.times.delete(item);
    else {
      this.times.set(item, atMs);
      this.nextMs = Math.min(this.nextMs, atMs);
    }
  }

  /** Tells and forgets those that are due; `due` may set and remove others. */
  ring(nowMs: number, due: (item: Item) => void): void {
    if (nowMs < this.nextMs) return;
    this.nextMs = Number.POSITIVE_INFINITY;
    for (const [item, atMs] of this.times)
      if (atMs > nowMs) this.nextMs = Math.min(this.nextMs, atMs);
      else {
        this.times.delete(item);
        due(item);
      }
  }
}

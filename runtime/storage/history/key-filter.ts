/**
 * A Bloom filter of the ids in the history that derive from idempotency keys. Looking up a new key
 * in SQLite takes longer than all else that a call costs.
 */

/** With 8 MiB, one new key in a hundred passes a filter of five million. */
const BITS = 2 ** 26;
/** Ids cannot be removed, so a filter that has had this many is built again. */
const IDS_MAX = 8_000_000;
/** A master that is rarely asked needs no filter. */
const LOOKUPS_WITHOUT_FILTER = 1000;
const IDS_PER_PAGE = 200;
const KEY_ID = /^key-[0-9a-f]{16}$/;

/** Returns the next ids that begin with `key-`, ascending. */
type ListIds = (after: string, limit: number) => readonly string[];

export class KeyFilter {
  private readonly listIds: ListIds;
  private bits: Int32Array | undefined;
  /** The last id that is loaded. Undefined once all are. */
  private cursor: string | undefined;
  private lookups = 0;
  private added = 0;

  constructor(listIds: ListIds) {
    this.listIds = listIds;
  }

  /** Until the filter is complete, each lookup loads a page of it. Throws as `listIds`. */
  mayHave(id: string): boolean {
    if (!KEY_ID.test(id) || ++this.lookups <= LOOKUPS_WITHOUT_FILTER) return true;
    if (this.bits === undefined) [this.bits, this.cursor] = [new Int32Array(BITS / 32), 'key-'];
    const { bits, cursor } = this;
    if (cursor === undefined)
      return listBits(id).every((bit) => (bits[bit >>> 5]! & (1 << bit)) !== 0);
    const page = this.listIds(cursor, IDS_PER_PAGE);
    for (const one of page) setBits(bits, one);
    this.cursor = page.at(-1);
    return true;
  }

  /** Call after each write of a record, before anything relies on it. */
  add(id: string): void {
    if (this.bits === undefined) return;
    setBits(this.bits, id);
    if (++this.added % IDS_MAX === 0) this.bits = undefined;
  }
}

function setBits(bits: Int32Array, id: string): void {
  if (KEY_ID.test(id)) for (const bit of listBits(id)) bits[bit >>> 5]! |= 1 << bit;
}

/** The id is a hash already. */
function listBits(id: string): number[] {
  const first = Number.parseInt(id.slice(4, 11), 16);
  const step = Number.parseInt(id.slice(11, 18), 16);
  return [first % BITS, (first + step) % BITS, (first + 2 * step) % BITS];
}

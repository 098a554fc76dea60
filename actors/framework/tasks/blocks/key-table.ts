/**
 * Finds the blocks that may have the call of an idempotency key. An entry has 40 bits of the call's
 * id and the handle of its block, and takes 10 to 20 bytes. It is a hash table with open
 * addressing, in shards, so that growing it never takes long.
 */

import type { Span } from './number-set.ts';

/** The first five bytes of the hash in an id. The first selects the shard. */
export const FINGERPRINT_BYTES = 5;
const FINGERPRINT_DIGITS = 2 * FINGERPRINT_BYTES;
const SHARDS = 256;
const SHARD_SPAN = 2 ** 32;
const LOAD_MAX = 0.8;
const EXAMINED_MAX = 20_000;
const KEY_ID = /^key-[0-9a-f]{16}$/;

export interface KeyEntry {
  readonly fingerprint: number;
  readonly handle: number;
}

/** Returns undefined unless the id derives from a key. Fingerprints sort as their ids do. */
export function toFingerprint(id: string): number | undefined {
  return KEY_ID.test(id) ? Number.parseInt(id.slice(4, 4 + FINGERPRINT_DIGITS), 16) : undefined;
}

export function toIdPrefix(fingerprint: number): string {
  return `key-${fingerprint.toString(16).padStart(FINGERPRINT_DIGITS, '0')}`;
}

export class KeyTable {
  /** Pairs of the fingerprint's low 32 bits and a handle. The handle 0 marks a free slot. */
  private readonly shards: Uint32Array[] = Array(SHARDS).fill(new Uint32Array(2));
  private readonly counts = new Uint32Array(SHARDS);
  private readonly exists: (handle: number) => boolean;
  private nextSwept = 0;

  /** The entries of a block that no longer `exists` are ignored, and dropped later. */
  constructor(exists: (handle: number) => boolean) {
    this.exists = exists;
  }

  add(fingerprints: Uint8Array, handle: number): void {
    const view = new DataView(fingerprints.buffer, fingerprints.byteOffset, fingerprints.length);
    for (let at = 0; at < fingerprints.length; at += FINGERPRINT_BYTES) {
      const shard = fingerprints[at]!;
      if (this.counts[shard]! + 1 > (LOAD_MAX * this.shards[shard]!.length) / 2)
        this.rebuild(shard);
      insert(this.shards[shard]!, view.getUint32(at + 1), handle);
      this.counts[shard]! += 1;
    }
  }

  /** Returns the handles. */
  find(fingerprint: number): number[] {
    const slots = this.shards[Math.floor(fingerprint / SHARD_SPAN)]!;
    const low = fingerprint % SHARD_SPAN;
    const mask = slots.length - 1;
    const handles: number[] = [];
    for (let at = (low << 1) & mask; slots[at + 1] !== 0; at = (at + getStride(low)) & mask)
      if (slots[at] === low && this.exists(slots[at + 1]!)) handles.push(slots[at + 1]!);
    return handles;
  }

  /**
   * Returns the lowest accepted entries of the span, ascending: about `count`, or fewer if it has
   * examined many. `last` is the fingerprint up to which they are complete.
   */
  list(
    span: Span,
    count: number,
    accepts: (handle: number) => boolean,
  ): { readonly entries: KeyEntry[]; readonly last: number } {
    let { last } = span;
    let entries: KeyEntry[] = [];
    const trim = () => {
      entries.sort((a, b) => a.fingerprint - b.fingerprint);
      if (entries.length > count) last = entries[count - 1]!.fingerprint;
      entries = entries.filter(({ fingerprint }) => fingerprint <= last);
    };
    let examined = 0;
    for (let shard = Math.floor(span.first / SHARD_SPAN); shard * SHARD_SPAN <= last; shard++) {
      const slots = this.shards[shard]!;
      const base = shard * SHARD_SPAN;
      for (let at = 0; at < slots.length; at += 2) {
        const fingerprint = base + slots[at]!;
        const handle = slots[at + 1]!;
        if (handle === 0 || fingerprint < span.first || fingerprint > last) continue;
        if (this.exists(handle) && accepts(handle)) entries.push({ fingerprint, handle });
        if (entries.length > 4 * count) trim();
      }
      examined += this.counts[shard]!;
      if (examined >= EXAMINED_MAX) last = Math.min(last, base + SHARD_SPAN - 1);
    }
    trim();
    return { entries, last };
  }

  /** Frees the entries of deleted blocks in the next few shards. */
  sweep(): void {
    for (let count = 0; count < 8; count++) {
      const shard = this.nextSwept++ % SHARDS;
      if (this.counts[shard]! > 0) this.rebuild(shard);
    }
  }

  private rebuild(shard: number): void {
    const old = this.shards[shard]!;
    let count = 0;
    for (let at = 1; at < old.length; at += 2) if (old[at] !== 0 && this.exists(old[at]!)) count++;
    // The margin keeps a shard that has lost a few entries from being rebuilt again at once.
    const capacity = 2 ** Math.ceil(Math.log2((1.1 * count + 4) / LOAD_MAX));
    const slots = new Uint32Array(2 * capacity);
    for (let at = 1; at < old.length; at += 2)
      if (old[at] !== 0 && this.exists(old[at]!)) insert(slots, old[at - 1]!, old[at]!);
    this.shards[shard] = slots;
    this.counts[shard] = count;
  }
}

function insert(slots: Uint32Array, low: number, handle: number): void {
  const mask = slots.length - 1;
  let at = (low << 1) & mask;
  while (slots[at + 1] !== 0) at = (at + getStride(low)) & mask;
  slots[at] = low;
  slots[at + 1] = handle;
}

/** An odd number of slots, so that a search reaches all. It differs for keys of one first slot. */
function getStride(low: number): number {
  return ((low >>> 20) | 1) << 1;
}

/**
 * The recent tree digests shown by `hash`. ZooKeeper records one at every 128th zxid; here it is
 * recorded at the end of the slot that crosses that boundary. The interval grows with the number of
 * operations per slot, because computing a digest hashes everything changed since the last one.
 * Members with equal state show equal digests.
 */
import type { Zxid } from '#protocol/core/ids.ts';

const INTERVAL = 128;
const ENTRIES_MAX = 1024;

export class DigestLog {
  private readonly digests: { zxid: bigint; digest: bigint }[] = [];

  /** Called after each slot, with the zxids before and after it. */
  record(before: Zxid, zxid: Zxid, digest: () => string): void {
    const interval = INTERVAL * 2 ** (31 - Math.clz32(Math.max(1, zxid - before)));
    if (Math.floor(before / interval) === Math.floor(zxid / interval)) return;
    this.digests.push({ zxid: BigInt(zxid), digest: BigInt(`0x${digest()}`) });
    if (this.digests.length > ENTRIES_MAX) this.digests.shift();
  }

  /** Newest last. */
  get entries(): readonly { readonly zxid: bigint; readonly digest: bigint }[] {
    return this.digests;
  }
}

/**
 * Digests of the tree, as ZooKeeper keeps them of every 128th zxid: here of the slot in which that is passed. Where slots
 * hold twice as many operations, twice as many zxids lie between two: a digest hashes all that has changed since the
 * last. Members that agree show the same ones.
 */
import type { Zxid } from '../../../../../protocol/core/ids.ts';

const INTERVAL = 128;
const KEPT_MAX = 1024;

export class DigestLog {
  private readonly kept: { zxid: bigint; digest: bigint }[] = [];

  /** Called after each slot, with the zxids before and after it. */
  applied(before: Zxid, zxid: Zxid, digest: () => string): void {
    const interval = INTERVAL * 2 ** (31 - Math.clz32(Math.max(1, zxid - before)));
    if (Math.floor(before / interval) === Math.floor(zxid / interval)) return;
    this.kept.push({ zxid: BigInt(zxid), digest: BigInt(`0x${digest()}`) });
    if (this.kept.length > KEPT_MAX) this.kept.shift();
  }

  /** Newest last. */
  get entries(): readonly { readonly zxid: bigint; readonly digest: bigint }[] {
    return this.kept;
  }
}

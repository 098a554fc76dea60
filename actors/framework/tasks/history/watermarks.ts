/**
 * Compares the watermarks of a replica with those of its peers. Three years of failovers leave
 * thousands. So an announcement has the recent ones, whose keys have not expired, and a digest of the
 * old ones. It lists those too only while a peer's digest differs.
 */
import { crc32 } from 'node:zlib';
import type { HistoryStore, Watermark } from '#actors/ports/history-store.ts';
import type { ReplicaStatus } from './messages.ts';

export class WatermarkExchange {
  private readonly store: HistoryStore;
  /**
   * How far we have fetched each epoch. A peer may keep records that we prune at once, along with
   * their watermark. Without this we would fetch them again and again.
   */
  private readonly fetched = new Map<number, number>();

  constructor(store: HistoryStore) {
    this.store = store;
  }

  /** Returns the fields of an announcement. */
  announce(peers: readonly ReplicaStatus[], nowMs: number) {
    const { watermarks } = this.store.summary();
    let oldDigest = 0;
    for (const { epoch, upTo, untilMs } of watermarks)
      if (untilMs < nowMs) oldDigest ^= crc32(`${epoch}/${upTo}`);
    // A status that is addressed to one peer has no digest.
    if (peers.some((peer) => (peer.oldDigest ?? oldDigest) !== oldDigest))
      return { oldDigest, watermarks };
    return { oldDigest, watermarks: watermarks.filter(({ untilMs }) => untilMs >= nowMs) };
  }

  onFetched({ epoch, upTo }: Watermark, peers: readonly ReplicaStatus[]): void {
    const offered = new Set(peers.flatMap((peer) => peer.watermarks.map((one) => one.epoch)));
    for (const other of this.fetched.keys()) if (!offered.has(other)) this.fetched.delete(other);
    this.fetched.set(epoch, upTo);
  }

  /** Returns, by epoch, the serial after which we would fetch. */
  getPositions(): ReadonlyMap<number, number> {
    const stored = this.store.summary().watermarks.map(({ epoch, upTo }) => [epoch, upTo] as const);
    return new Map([...this.fetched, ...stored]);
  }

  /** Returns the epochs of which a peer has more than we have, the latest first. */
  listUnfetched(peers: readonly ReplicaStatus[]) {
    const positions = this.getPositions();
    return peers
      .flatMap(({ from, watermarks }) =>
        watermarks.map((one) => ({ ...one, from, after: positions.get(one.epoch) ?? 0 })),
      )
      .filter(({ upTo, after }) => upTo > after)
      .sort((a, b) => b.epoch - a.epoch);
  }

  /** Returns an upper bound of the number of old records that we have yet to fetch. */
  countOldUnfetched(peers: readonly ReplicaStatus[], nowMs: number): number {
    const old = this.listUnfetched(peers).filter(({ untilMs }) => untilMs < nowMs);
    const byEpoch = new Map(old.map(({ epoch, upTo, after }) => [epoch, upTo - after]));
    return [...byEpoch.values()].reduce((sum, count) => sum + count, 0);
  }
}

/**
 * A master's replica of the task history, on the leader and on standbys. Replication is by
 * anti-entropy: each replica announces a watermark per leader epoch, and fetches missing records
 * from a peer that has more. Records are immutable, so no consensus is needed. A replica
 * announces its damaged records too, and a peer that has one sends it.
 */

import { getTrustedClock } from '#actors/core/retention-clock.ts';
import { msUntilAlignedTick } from '#actors/core/timer-coalescing.ts';
import type { Ports, SaveCallback, TrustedClock } from '#actors/ports/actor.ts';
import {
  getBlockId,
  type HistoryChange,
  type HistoryRecord,
  type HistoryStore,
  type HistorySummary,
  isBlockId,
  qualifyId,
  summarizeBlock,
  type Watermark,
} from '#actors/ports/history-store.ts';
import { FragmentAssembler, publishInFragments } from '#actors/shared/fragments.ts';
import { pack, unpack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { assertMessageFormat, formatVersions } from '#protocol/core/formats.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import { includesNumber } from '#protocol/tasks/in-use.ts';
import { BlockIndex } from '../blocks/block-index.ts';
import { type Message, message, type ReplicaStatus, type UseReport } from './messages.ts';
import { type HistoryLimits, resolveHistoryLimits } from './options.ts';
import { readPage } from './pages.ts';
import { WatermarkExchange } from './watermarks.ts';

const ANNOUNCE_INTERVAL_MS = 1_000;
/**
 * The announcement interval while all replicas are in sync. Changes are still announced
 * immediately.
 */
const IN_SYNC_ANNOUNCE_INTERVAL_MS = 3_000;
/** The time after startup within which all live peers are expected to have announced themselves. */
const PEER_DISCOVERY_MS = 2_000;
const PEER_EXPIRY_MS = 10_000;
const FETCH_RETRY_MS = 3_000;
const PRUNE_MS = 60_000;
/** The pause between the writes of a long pruning, such as the first compaction after an upgrade. */
const BACKLOG_PAUSE_MS = 20;
/** A disk whose write takes longer than this is considered failed. */
const WRITE_TIMEOUT_MS = 30_000;
/** Each search for expired blocks examines all headers. */
const BLOCK_EXPIRY_MS = 10_000;

/** What a write changes besides its records. */
type Extras = Pick<HistoryChange, 'blocks' | 'deletedBlocks' | 'discarded'>;

export interface ReplicaOptions {
  readonly cluster: string;
  readonly masterId: MasterId;
  readonly historyLimits?: Partial<HistoryLimits> | undefined;
}

export class HistoryReplica {
  readonly store: HistoryStore;
  readonly blocks: BlockIndex;
  readonly historyLimits: HistoryLimits;
  private readonly ports: Ports;
  private readonly trustedClock: TrustedClock;
  private readonly masterId: MasterId;
  private readonly subjects: Subjects;
  private readonly peers = new Map<MasterId, ReplicaStatus & { readonly lastSeenAtMs: number }>();
  /** The start times of the pending writes. All times in this class are monotonic. */
  private readonly writes: number[] = [];
  private readonly exchange: WatermarkExchange;
  private readonly fragments = new FragmentAssembler();
  private readonly repairing = new Set<string>();
  /** When each damaged record was first announced. */
  private damagedSinceMs = new Map<string, number>();
  /** A leader's last report. Nothing expires beyond its time, so without a leader all is kept. */
  private use: UseReport & { atMs: number } = { epoch: 0, serial: 0, nowMs: 0, inUse: [], atMs: 0 };
  /** The report of this master's own leadership, until it is announced. */
  private unannouncedUse: UseReport | undefined;
  private failure: string | undefined;
  private startedAtMs: number | undefined;
  private oldUnfetched = 0;
  private fetchAtMs = 0;
  private pruneAtMs = 0;
  private expireBlocksAtMs = 0;

  /** The replica lives as long as its ports. It sends nothing until some history exists. */
  constructor(ports: Ports & { readonly history: HistoryStore }, options: ReplicaOptions) {
    this.ports = ports;
    this.store = ports.history;
    this.blocks = new BlockIndex(this.store);
    this.trustedClock = getTrustedClock(ports);
    this.masterId = options.masterId;
    this.exchange = new WatermarkExchange(this.store);
    this.historyLimits = resolveHistoryLimits(options.historyLimits);
    this.subjects = createSubjects(options.cluster);
    for (const subject of [this.subjects.historyAll(), this.subjects.historyTo(this.masterId)])
      ports.transport.subscribe(subject, ({ payload }) => this.receive(payload));
    if (this.store.summary().watermarks.length > 0) this.start();
  }

  /** Whether enough time has passed for all peers to be known. */
  get hasDiscoveredPeers(): boolean {
    return this.startedAtMs !== undefined && this.nowMs - this.startedAtMs >= PEER_DISCOVERY_MS;
  }

  /** Whether no live peer has records that this replica lacks. */
  get hasFetchedAll(): boolean {
    return this.hasDiscoveredPeers && this.exchange.listUnfetched(this.peerStatuses()).length === 0;
  }

  /** The reason why the replica cannot be written, if any. */
  get writeError(): string | undefined {
    const isHung = this.nowMs - (this.writes[0] ?? this.nowMs) > WRITE_TIMEOUT_MS;
    return isHung ? 'the disk is not responding' : this.failure;
  }

  status(): ReplicaStatus {
    return {
      type: 'has',
      from: this.masterId,
      ...this.store.summary(),
      calls: this.blocks.calls,
      callBytes: this.blocks.bytes.total,
      oldUnfetched: this.oldUnfetched,
      writeError: this.writeError,
      damaged: this.store.listDamaged(),
    };
  }

  peerStatuses(): readonly ReplicaStatus[] {
    return [...this.peers.values()];
  }

  /** Called by the leader. The peers get the report with the next announcement. */
  confirmUse(use: UseReport): void {
    this.acceptUse(use);
    this.unannouncedUse = use;
  }

  /** Whether a submission with the record's idempotency key is still a repetition of its task. */
  holdsKey(record: HistoryRecord): boolean {
    const nowMs = this.expiryNowMs;
    if (record.keyUntilMs > nowMs || !('body' in record)) return true;
    if (record.isCompacted) return false;
    // Until the upgrade is finalized, an old record stays full. Its key expires all the same.
    return (
      record.endedAtMs >= nowMs - this.historyLimits.fullMs ||
      includesNumber(this.use.inUse, record.number)
    );
  }

  /** Deletes the damaged records that no peer has repaired, which would be reported for years. */
  discardDamaged(): void {
    const discarded = this.store.listDamaged().filter((id) => this.isBeyondRepair(id));
    const deletedBlocks = discarded.filter(isBlockId);
    if (discarded.length > 0)
      this.write([], undefined, () => undefined, { discarded, deletedBlocks });
  }

  /** Writes records, and announces the new watermark to the peers once they are on disk. */
  write(
    records: readonly HistoryRecord[],
    watermark: Watermark | undefined,
    saved: SaveCallback,
    extras: Extras = {},
  ): void {
    const { log } = this.ports;
    const { timeMs, fullMs, bytesMax } = this.historyLimits;
    const { inUse, epoch } = this.use;
    const nowMs = this.getPruningMs(watermark);
    const ages = {
      nowMs,
      oldestMs: nowMs - timeMs,
      compactBeforeMs: epoch > 0 ? nowMs - fullMs : undefined,
    };
    this.writes.push(this.nowMs);
    this.start();
    this.store.write({ records, watermark, ...extras, inUse, bytesMax, ...ages }, (failure) => {
      this.writes.shift();
      if (failure === undefined) this.indexBlocks(extras);
      if (failure !== undefined && this.failure === undefined)
        log.error('history cannot be written', { error: failure.message });
      if (failure === undefined && this.failure !== undefined)
        log.info('history is writable again');
      this.failure = failure?.message;
      this.announce(this.status());
      saved(failure);
    });
  }

  private get nowMs(): number {
    return this.ports.clock.monotonicMs();
  }

  /** The wall time by which records and keys expire. */
  private get expiryNowMs(): number {
    return Math.min(this.use.nowMs, this.trustedClock.nowMs());
  }

  /** Like `expiryNowMs`, but 0 if the last report does not cover all records and this watermark. */
  private getPruningMs(watermark?: Watermark): number {
    const watermarks = this.store.summary().watermarks.concat(watermark ?? []);
    return watermarks.some((one) => isAfterReport(one, this.use)) ? 0 : this.expiryNowMs;
  }

  private get isInSync(): boolean {
    const status = this.store.summary();
    const nowMs = this.trustedClock.nowMs();
    const isSame = (peer: ReplicaStatus) =>
      [...status.watermarks, ...peer.watermarks].every(
        ({ epoch, untilMs }) =>
          untilMs < nowMs || getWatermark(status, epoch) === getWatermark(peer, epoch),
      );
    return this.hasDiscoveredPeers && this.writes.length === 0 && this.peerStatuses().every(isSame);
  }

  /** Whether we have announced the record as damaged for long, and no peer has sent its copy. */
  private isBeyondRepair(id: string): boolean {
    return this.nowMs - (this.damagedSinceMs.get(id) ?? this.nowMs) > PEER_EXPIRY_MS;
  }

  private start(): void {
    if (this.startedAtMs !== undefined) return;
    this.startedAtMs = this.nowMs;
    this.tick();
  }

  private tick(): void {
    const { nowMs } = this;
    const { clock } = this.ports;
    clock.after(
      msUntilAlignedTick(
        clock,
        this.isInSync ? IN_SYNC_ANNOUNCE_INTERVAL_MS : ANNOUNCE_INTERVAL_MS,
      ),
      () => this.tick(),
    );
    for (const [id, { lastSeenAtMs }] of this.peers)
      if (nowMs - lastSeenAtMs > PEER_EXPIRY_MS) this.peers.delete(id);
    this.oldUnfetched = this.exchange.countOldUnfetched(
      this.peerStatuses(),
      this.trustedClock.nowMs(),
    );
    const status = this.status();
    this.damagedSinceMs = new Map(
      status.damaged!.map((id) => [id, this.damagedSinceMs.get(id) ?? nowMs]),
    );
    this.announce(status);
    if (nowMs >= this.pruneAtMs && this.writes.length === 0) this.prune();
    if (nowMs >= this.expireBlocksAtMs) this.expireBlocks();
  }

  private expireBlocks(): void {
    const nowMs = this.getPruningMs();
    if (nowMs === 0 || this.writes.length > 1) return;
    this.expireBlocksAtMs = this.nowMs + BLOCK_EXPIRY_MS;
    const deletedBlocks = this.blocks.expire(nowMs, this.use.live ?? this.use.inUse);
    if (deletedBlocks.length === 0) return;
    // More may have expired than one write deletes.
    const saved: SaveCallback = (failure) => {
      if (failure === undefined) this.expireBlocksAtMs = 0;
    };
    this.write([], undefined, saved, { deletedBlocks });
  }

  private indexBlocks({ blocks = [], deletedBlocks = [] }: Extras): void {
    if (deletedBlocks.length > 0) this.blocks.remove(deletedBlocks);
    for (const block of blocks) this.blocks.add(summarizeBlock(block));
  }

  private prune(): void {
    this.pruneAtMs = this.nowMs + PRUNE_MS;
    this.write([], undefined, (failure) => {
      if (failure === undefined && this.store.summary().hasBacklog)
        this.ports.clock.after(BACKLOG_PAUSE_MS, () => this.prune());
    });
  }

  /**
   * A leader whose host was suspended may not know yet that it is deposed, nor what has come into
   * use since. We ignore it while its successor reports.
   */
  private acceptUse(use: UseReport): void {
    if (this.use.epoch === 0) this.pruneAtMs = 0;
    if (use.epoch >= this.use.epoch || this.nowMs - this.use.atMs > PEER_EXPIRY_MS)
      this.use = { ...use, atMs: this.nowMs };
  }

  private announce(status: ReplicaStatus): void {
    const clock = this.trustedClock.report();
    const watermarks = this.exchange.announce(this.peerStatuses(), this.trustedClock.nowMs());
    this.send(this.subjects.historyAll(), {
      ...status,
      ...watermarks,
      clock,
      use: this.unannouncedUse,
    });
    this.unannouncedUse = undefined;
  }

  private receive(received: Uint8Array): void {
    const payload = this.fragments.receive(received);
    if (payload === undefined) return;
    let read: Message;
    try {
      const value = unpack(payload);
      assertMessageFormat('masterProtocol', value, "another master's message");
      read = message.parse(value);
    } catch (error) {
      this.ports.log.warn('cannot decode history replication message', { error: String(error) });
      return;
    }
    if (read.type === 'has') this.onAnnouncement(read);
    else if (read.type === 'fetch') this.onFetch(read);
    else if (read.type === 'repair' || read.type === 'repairBlock') this.onRepair(read);
    else this.onRecords(read);
  }

  private onAnnouncement(peer: ReplicaStatus): void {
    if (peer.from === this.masterId) return;
    this.trustedClock.onReport(`master/${peer.from}`, peer.clock);
    if (peer.use !== undefined) this.acceptUse(peer.use);
    // Reply to a new peer immediately: it must learn of all replicas during its discovery period.
    if (this.hasDiscoveredPeers && !this.peers.has(peer.from))
      this.send(this.subjects.historyTo(peer.from), this.status());
    this.peers.set(peer.from, { ...peer, lastSeenAtMs: this.nowMs });
    this.fetch([peer]);
    this.start();
    for (const id of peer.damaged ?? []) {
      const repair = this.buildRepair(id);
      if (repair) this.send(this.subjects.historyTo(peer.from), repair);
    }
  }

  private onRepair(repair: Message<'repair' | 'repairBlock'>): void {
    const records = repair.type === 'repair' ? [repair.record] : [];
    const blocks = repair.type === 'repair' ? [] : [repair.block];
    const ids = records
      .flatMap((record) => ('body' in record ? [record.id, qualifyId(record)] : record.id))
      .concat(blocks.map(getBlockId));
    // Each write is announced, so peers would resend the records whose write is pending.
    const id = this.store.listDamaged().find((damaged) => ids.includes(damaged));
    if (id === undefined || this.repairing.has(id)) return;
    this.repairing.add(id);
    const saved: SaveCallback = (failure) => {
      this.ports.clock.after(FETCH_RETRY_MS, () => this.repairing.delete(id));
      if (!failure) this.ports.log.warn('history record was repaired', { taskId: ids[0] });
    };
    this.write(records, undefined, saved, { blocks });
  }

  /** Returns undefined also if our own copy is damaged or our history cannot be read. */
  private buildRepair(id: string): Message | undefined {
    try {
      if (isBlockId(id)) {
        const block = this.store.getBlock(id);
        return block && { type: 'repairBlock', block };
      }
      const record = this.store.get(id);
      return record && { type: 'repair', record };
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      return undefined;
    }
  }

  /**
   * Fetches one page at a time, latest epoch first, because the current leader is waiting for that
   * one.
   */
  private fetch(peers: readonly ReplicaStatus[]): void {
    // A page is on its way or being written, or a write has just failed.
    if (this.nowMs < this.fetchAtMs) return;
    const [missing] = this.exchange.listUnfetched(peers);
    if (missing === undefined) return;
    const { epoch, from, after } = missing;
    this.fetchAtMs = this.nowMs + FETCH_RETRY_MS;
    this.send(this.subjects.historyTo(from), { type: 'fetch', from: this.masterId, epoch, after });
  }

  private onFetch({ from, epoch, after }: Message<'fetch'>): void {
    const watermark = this.store.summary().watermarks.find((one) => one.epoch === epoch);
    // We no longer have this epoch: its watermark has expired since we announced it.
    if (watermark === undefined) return;
    try {
      // Reading a damaged record would fail the whole page and stop the replication.
      const page = readPage(this.store, epoch, after, (id) => this.isBeyondRepair(id));
      const { records, blocks, upTo = watermark.upTo } = page;
      this.send(this.subjects.historyTo(from), {
        type: 'records',
        after,
        watermark: { ...watermark, upTo },
        records,
        blocks,
      });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.ports.log.error('cannot send history to peer', { to: from, error: error.message });
    }
  }

  private onRecords({ after, watermark, records, blocks }: Message<'records'>): void {
    // The page answers an older fetch, and does not begin at our watermark. Storing it could leave
    // a gap below the new watermark. While a page is written, we fetch no other.
    if (after !== (this.exchange.getPositions().get(watermark.epoch) ?? 0)) return;
    this.fetchAtMs = Number.POSITIVE_INFINITY;
    const saved: SaveCallback = (failure) => {
      if (failure === undefined) this.exchange.onFetched(watermark, this.peerStatuses());
      this.fetchAtMs = failure === undefined ? 0 : this.nowMs + FETCH_RETRY_MS;
      this.fetch([...this.peers.values()].sort((a, b) => b.lastSeenAtMs - a.lastSeenAtMs));
    };
    this.write(records, watermark, saved, { blocks });
  }

  private send(subject: string, outgoing: Message): void {
    publishInFragments(
      this.ports.transport,
      subject,
      pack({ ...outgoing, format: formatVersions.masterProtocol }),
    );
  }
}

/**
 * Whether the watermark has records that were archived after the report. That happens when the
 * report comes from a deposed leader, or we have missed the next one. The report cannot say whether
 * those records are in use, and they may look old, because an agent's clock gave them their end
 * times. So no record expires by such a report.
 *
 * A restored cluster may have a lower epoch than its history. That holds up expiry only until the
 * watermark's own time.
 */
function isAfterReport({ epoch, upTo, untilMs }: Watermark, report: UseReport): boolean {
  const isLater = epoch === report.epoch ? upTo > report.serial : epoch > report.epoch;
  return isLater && untilMs > report.nowMs;
}

/** Returns the serial up to which a replica has the records of an epoch. */
export function getWatermark(
  { watermarks }: Pick<HistorySummary, 'watermarks'>,
  epoch: number,
): number {
  return watermarks.find((one) => one.epoch === epoch)?.upTo ?? 0;
}

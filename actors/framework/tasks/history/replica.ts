/**
 * A master's replica of the task history, on the leader and on standbys. Replication is by
 * anti-entropy: each replica announces a watermark per leader epoch, and fetches missing records
 * from a peer that has more. Records are immutable, so no consensus is needed.
 */
import { z } from 'zod';
import { pack, unpack } from '../../../../protocol/core/codec.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { MasterId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { createSubjects, type Subjects } from '../../../../protocol/nats/subjects.ts';
import { taskStates } from '../../../../protocol/tasks/task-states.ts';
import { msUntilAlignedTick } from '../../../core/timer-coalescing.ts';
import type { Ports, SaveCallback } from '../../../ports/actor.ts';
import {
  estimateRecordBytes,
  type HistoryRecord,
  type HistoryStore,
  type HistorySummary,
  type Watermark,
} from '../../../ports/history-store.ts';
import { defaultHistoryBounds, type HistoryBounds } from './options.ts';

const TELL_MS = 1_000;
/**
 * The announcement interval while all replicas are in sync. Changes are still announced
 * immediately.
 */
const TELL_IN_STEP_MS = 3_000;
/** The time after startup within which all live peers are expected to have announced themselves. */
const SETTLED_MS = 2_000;
const FORGOTTEN_MS = 10_000;
const FETCH_AGAIN_MS = 3_000;
const PRUNE_MS = 60_000;
/** A disk whose write takes longer than this is considered failed. */
const WRITE_PATIENCE_MS = 30_000;
const PAGE_RECORDS = 500;
const PAGE_BYTES = limits.natsPayloadBytes / 2;

const text = z.string();
const number = z.number();
const from = text.regex(/^[\w-]+$/).transform((id) => id as MasterId);
const mark = z.object({ epoch: number, upTo: number, untilMs: number });
const key = z.object({
  epoch: number,
  serial: number,
  id: text,
  state: z.enum(taskStates),
  digest: text,
  keyUntilMs: number,
});
const task = key.extend({
  number,
  position: number,
  endedAtMs: number,
  array: text,
  name: text,
  queue: text,
  owner: text,
  agentId: text,
  body: text,
});
const message = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('has'),
    from,
    marks: z.array(mark).readonly(),
    tasks: number,
    bytes: number,
    problem: text.optional(),
  }),
  z.object({ type: z.literal('fetch'), from, epoch: number, after: number }),
  z.object({
    type: z.literal('records'),
    after: number,
    mark,
    records: z.array(z.union([task, key])),
  }),
]);
type Message<Type = string> = Extract<z.output<typeof message>, { type: Type }>;
export type CopyState = Message<'has'>;

export interface CopyOptions {
  readonly cluster: string;
  readonly masterId: MasterId;
  readonly bounds?: Partial<HistoryBounds> | undefined;
}

export class HistoryCopy {
  readonly store: HistoryStore;
  readonly bounds: HistoryBounds;
  private readonly ports: Ports;
  private readonly masterId: MasterId;
  private readonly subjects: Subjects;
  private readonly peers = new Map<MasterId, CopyState & { readonly heardAtMs: number }>();
  /** The start times of the pending writes. All times in this class are monotonic. */
  private readonly writes: number[] = [];
  private failure: string | undefined;
  private begunAtMs: number | undefined;
  private fetchAtMs = 0;
  private pruneAtMs = 0;

  /** The replica lives as long as its ports. It sends nothing until some history exists. */
  constructor(ports: Ports & { readonly history: HistoryStore }, options: CopyOptions) {
    this.ports = ports;
    this.store = ports.history;
    this.masterId = options.masterId;
    this.bounds = { ...defaultHistoryBounds, ...options.bounds };
    this.subjects = createSubjects(options.cluster);
    for (const subject of [this.subjects.historyAll(), this.subjects.historyTo(this.masterId)])
      ports.transport.subscribe(subject, ({ payload }) => this.receive(payload));
    if (this.store.summary().marks.length > 0) this.begin();
  }

  /** Whether enough time has passed for all peers to be known. */
  get isSettled(): boolean {
    return this.begunAtMs !== undefined && this.nowMs - this.begunAtMs >= SETTLED_MS;
  }

  /** The reason why the replica cannot be written, if any. */
  get problem(): string | undefined {
    const hangs = this.nowMs - (this.writes[0] ?? this.nowMs) > WRITE_PATIENCE_MS;
    return hangs ? 'the disk is not responding' : this.failure;
  }

  own(): CopyState {
    return { type: 'has', from: this.masterId, ...this.store.summary(), problem: this.problem };
  }

  others(): readonly CopyState[] {
    return [...this.peers.values()];
  }

  /** Writes records, and announces the new watermark to the peers once they are on disk. */
  write(records: readonly HistoryRecord[], mark: Watermark | undefined, saved: SaveCallback): void {
    const { clock, log } = this.ports;
    const { timeMs, bytesMax } = this.bounds;
    const nowMs = clock.wallMs();
    this.pruneAtMs = this.nowMs + PRUNE_MS;
    this.writes.push(this.nowMs);
    this.begin();
    this.store.write({ records, mark, nowMs, oldestMs: nowMs - timeMs, bytesMax }, (failure) => {
      this.writes.shift();
      if (failure !== undefined && this.failure === undefined)
        log.error('history cannot be written', { error: failure.message });
      if (failure === undefined && this.failure !== undefined)
        log.info('history is writable again');
      this.failure = failure?.message;
      this.send(this.subjects.historyAll(), this.own());
      saved(failure);
    });
  }

  private get nowMs(): number {
    return this.ports.clock.monotonicMs();
  }

  private get isInStep(): boolean {
    const own = this.store.summary();
    const isSame = (peer: CopyState) =>
      [...own.marks, ...peer.marks].every(
        ({ epoch }) => reachOf(own, epoch) === reachOf(peer, epoch),
      );
    return this.isSettled && this.writes.length === 0 && this.others().every(isSame);
  }

  private begin(): void {
    if (this.begunAtMs !== undefined) return;
    this.begunAtMs = this.nowMs;
    this.tick();
  }

  private tick(): void {
    const { nowMs } = this;
    const { clock } = this.ports;
    clock.after(msUntilAlignedTick(clock, this.isInStep ? TELL_IN_STEP_MS : TELL_MS), () =>
      this.tick(),
    );
    for (const [id, { heardAtMs }] of this.peers)
      if (nowMs - heardAtMs > FORGOTTEN_MS) this.peers.delete(id);
    this.send(this.subjects.historyAll(), this.own());
    if (nowMs >= this.pruneAtMs && this.writes.length === 0)
      this.write([], undefined, () => undefined);
  }

  private receive(payload: Uint8Array): void {
    let read: Message;
    try {
      read = message.parse(unpack(payload));
    } catch (error) {
      this.ports.log.warn('cannot decode history replication message', { error: String(error) });
      return;
    }
    if (read.type === 'has') this.hear(read);
    else if (read.type === 'fetch') this.serve(read);
    else this.take(read);
  }

  private hear(peer: CopyState): void {
    if (peer.from === this.masterId) return;
    // Reply to a new peer immediately: it must learn of all replicas during its discovery period.
    if (this.isSettled && !this.peers.has(peer.from))
      this.send(this.subjects.historyTo(peer.from), this.own());
    this.peers.set(peer.from, { ...peer, heardAtMs: this.nowMs });
    this.fetch([peer]);
    this.begin();
  }

  /**
   * Fetches one page at a time, latest epoch first, because the current leader is waiting for that
   * one.
   */
  private fetch(peers: readonly CopyState[]): void {
    if (this.nowMs < this.fetchAtMs) return;
    const own = this.store.summary();
    const wallMs = this.ports.clock.wallMs();
    const [wanted] = peers
      .flatMap((peer) => peer.marks.map((mark) => ({ ...mark, peer })))
      .filter(({ epoch, upTo, untilMs }) => untilMs > wallMs && upTo > reachOf(own, epoch))
      .sort((a, b) => b.epoch - a.epoch);
    if (wanted === undefined) return;
    const { epoch, peer } = wanted;
    this.fetchAtMs = this.nowMs + FETCH_AGAIN_MS;
    this.send(this.subjects.historyTo(peer.from), {
      type: 'fetch',
      from: this.masterId,
      epoch,
      after: reachOf(own, epoch),
    });
  }

  private serve({ from, epoch, after }: Message<'fetch'>): void {
    const mark = this.store.summary().marks.find((one) => one.epoch === epoch);
    if (mark === undefined) return;
    try {
      const { records, more } = this.page(epoch, after);
      const upTo = more ? (records.at(-1)?.serial ?? after) : mark.upTo;
      this.send(this.subjects.historyTo(from), {
        type: 'records',
        after,
        mark: { ...mark, upTo },
        records,
      });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.ports.log.error('cannot send history to peer', { to: from, error: error.message });
    }
  }

  private page(epoch: number, after: number): { records: HistoryRecord[]; more: boolean } {
    const ids = this.store.after(epoch, after, PAGE_RECORDS);
    const records: HistoryRecord[] = [];
    let bytes = 0;
    for (const id of ids) {
      const record = this.store.get(id);
      // A concurrent write has removed or replaced the record.
      if (record?.epoch !== epoch) continue;
      bytes += estimateRecordBytes(record);
      if (bytes > PAGE_BYTES && records.length > 0) return { records, more: true };
      records.push(record);
    }
    return { records, more: ids.length === PAGE_RECORDS };
  }

  private take({ after, mark, records }: Message<'records'>): void {
    if (after !== reachOf(this.store.summary(), mark.epoch)) return;
    this.fetchAtMs = Number.POSITIVE_INFINITY;
    this.write(records, mark, (failure) => {
      this.fetchAtMs = failure === undefined ? 0 : this.nowMs + FETCH_AGAIN_MS;
      this.fetch([...this.peers.values()].sort((a, b) => b.heardAtMs - a.heardAtMs));
    });
  }

  private send(subject: string, sent: Message): void {
    this.ports.transport.publish(subject, pack(sent));
  }
}

/** Returns the serial up to which a replica has the records of an epoch. */
export function reachOf({ marks }: Pick<HistorySummary, 'marks'>, epoch: number): number {
  return marks.find((one) => one.epoch === epoch)?.upTo ?? 0;
}

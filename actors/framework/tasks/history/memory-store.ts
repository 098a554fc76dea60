/** An in-memory history store, for simulations and for a master without a data directory. */
import type { SaveCallback } from '#actors/ports/actor.ts';
import {
  type ArchivedEnd,
  type Columns,
  comparisons,
  estimateRecordBytes,
  type HistoryChange,
  type HistoryQuery,
  type HistoryRecord,
  type HistoryStore,
  type HistorySummary,
  isLater,
  type KeyRecord,
  type ListPosition,
  type TaskRecord,
  type Watermark,
} from '#actors/ports/history-store.ts';
import { createMatcher } from '../store/filter.ts';

export class MemoryHistory implements HistoryStore {
  private readonly tasks = new Map<string, TaskRecord>();
  private readonly keys = new Map<string, KeyRecord>();
  private readonly watermarks = new Map<number, Watermark>();
  private readonly defer: (run: () => void) => void;
  private bytes = 0;

  /** `defer` must run its argument asynchronously. */
  constructor(defer: (run: () => void) => void) {
    this.defer = defer;
  }

  summary(): HistorySummary {
    return { watermarks: [...this.watermarks.values()], tasks: this.tasks.size, bytes: this.bytes };
  }

  get(id: string): HistoryRecord | undefined {
    return this.tasks.get(id) ?? this.keys.get(id);
  }

  listDamaged(): readonly string[] {
    return [];
  }

  list(query: HistoryQuery): readonly ListPosition[] {
    return [...this.tasks.values()]
      .filter(createMatcher(query))
      .sort(comparisons[query.order])
      .slice(0, query.limit);
  }

  seek({ array, order, after, idPrefix }: HistoryQuery, count: number): ListPosition | undefined {
    return this.list({ array, order, after, idPrefix, limit: count })[count - 1];
  }

  columns(after: Columns | undefined, limit: number): readonly Columns[] {
    const compare = (a: Columns, b: Columns) =>
      a.array === b.array ? comparisons.newest(a, b) : a.array < b.array ? 1 : -1;
    return [...this.tasks.values()]
      .filter((task) => after === undefined || compare(task, after) > 0)
      .sort(compare)
      .slice(0, limit)
      .map(({ epoch, serial, digest, keyUntilMs, body, ...columns }) => columns);
  }

  after(epoch: number, serial: number, limit: number): readonly string[] {
    return [...this.tasks.values(), ...this.keys.values()]
      .filter((record) => record.epoch === epoch && record.serial > serial)
      .sort((a, b) => a.serial - b.serial)
      .slice(0, limit)
      .map(({ id }) => id);
  }

  listEnds(after: number, upTo: number): readonly ArchivedEnd[] {
    return [...this.tasks.values()]
      .flatMap(({ id, owner, body }) => {
        const ends: ArchivedEnd[] = JSON.parse(body).ends ?? [];
        return ends.map(({ number, term }) => ({ id, number, term, owner }));
      })
      .filter(({ number }) => number > after && number <= upTo);
  }

  findNextEnd(owner: string, after: number): number | undefined {
    return this.listEnds(after, Number.POSITIVE_INFINITY)
      .filter((end) => end.owner === owner)
      .sort((a, b) => a.number - b.number)[0]?.number;
  }

  write(change: HistoryChange, saved: SaveCallback): void {
    const { records, watermark } = change;
    for (const record of records) this.add(record);
    if (watermark && watermark.upTo > (this.watermarks.get(watermark.epoch)?.upTo ?? 0))
      this.watermarks.set(watermark.epoch, watermark);
    this.prune(change);
    this.defer(() => saved());
  }

  private add(record: HistoryRecord): void {
    const before = this.get(record.id);
    if (before !== undefined && !isLater(record, before)) return;
    if (before !== undefined) this.remove(before);
    if ('body' in record) {
      this.tasks.set(record.id, record);
      this.bytes += estimateRecordBytes(record);
    } else this.keys.set(record.id, record);
  }

  private remove(record: HistoryRecord): void {
    if (this.tasks.delete(record.id)) this.bytes -= estimateRecordBytes(record);
    this.keys.delete(record.id);
  }

  private prune({ nowMs, oldestMs, bytesMax }: HistoryChange): void {
    for (const task of [...this.tasks.values()].sort((a, b) => a.endedAtMs - b.endedAtMs)) {
      if (task.endedAtMs >= oldestMs && this.bytes <= bytesMax) break;
      this.remove(task);
      // The idempotency key may outlast the task, so that a repeated submission does not run again.
      const { epoch, serial, id, state, digest, keyUntilMs } = task;
      this.keys.set(id, { epoch, serial, id, state, digest, keyUntilMs });
    }
    for (const key of this.keys.values()) if (key.keyUntilMs < nowMs) this.remove(key);
    for (const watermark of this.watermarks.values())
      if (watermark.untilMs < nowMs) this.watermarks.delete(watermark.epoch);
  }
}

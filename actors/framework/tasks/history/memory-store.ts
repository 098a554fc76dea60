/** An in-memory history store, for simulations and for a master without a data directory. */
import type { SaveCallback } from '#actors/ports/actor.ts';
import {
  type ArchivedEnd,
  type BlockRecord,
  type Columns,
  comparisons,
  enablesCompaction,
  estimateRecordBytes,
  getBlockId,
  type HistoryChange,
  type HistoryQuery,
  type HistoryRecord,
  type HistoryStore,
  type HistorySummary,
  isCompacted,
  type KeyRecord,
  type ListedBlock,
  type ListPosition,
  parseQualifiedId,
  qualifyId,
  type SearchPage,
  summarizeBlock,
  type TaskRecord,
  type Watermark,
} from '#actors/ports/history-store.ts';
import { createMatcher } from '../store/filter.ts';
import { applyChange, type Stored, type TableName, type Tables } from './record-rules.ts';

export class MemoryHistory implements HistoryStore {
  private readonly tables = new MemoryTables();
  private readonly watermarks = new Map<number, Watermark>();
  private readonly defer: (run: () => void) => void;
  private readonly blocks = new Map<string, { slot: number; block: BlockRecord }>();
  private lastSlot = 0;
  private hasBacklog = false;

  /** `defer` must run its argument asynchronously. */
  constructor(defer: (run: () => void) => void) {
    this.defer = defer;
  }

  summary(): HistorySummary {
    const { tasks, compactedTasks } = this.tables;
    return {
      watermarks: [...this.watermarks.values()],
      tasks: tasks.size + compactedTasks,
      compactedTasks,
      bytes: this.tables.measure().bytes,
      hasBacklog: this.hasBacklog || undefined,
    };
  }

  get(id: string): HistoryRecord | undefined {
    return this.tables.read(id)?.record;
  }

  getBlock(id: string): BlockRecord | undefined {
    return this.blocks.get(id)?.block;
  }

  listBlocks(afterSlot: number, limit: number): readonly ListedBlock[] {
    return [...this.blocks]
      .filter(([, { slot }]) => slot > afterSlot)
      .slice(0, limit)
      .map(([id, { slot, block }]) => ({ slot, id, block: summarizeBlock(block) }));
  }

  listDamaged(): readonly string[] {
    return [];
  }

  list(query: HistoryQuery): readonly ListPosition[] {
    return this.tables
      .list(query.onlyFull ? 'tasks' : undefined)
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
    return this.tables
      .list('tasks')
      .filter((task) => after === undefined || compare(task, after) > 0)
      .sort(compare)
      .slice(0, limit)
      .map(({ epoch, serial, digest, keyUntilMs, body, ...columns }) => columns);
  }

  /** This store is small enough for one page. */
  searchCompacted(): SearchPage {
    return { rows: this.tables.list('compacted').toSorted((a, b) => b.endedAtMs - a.endedAtMs) };
  }

  after(epoch: number, serial: number, limit: number): readonly string[] {
    return [...this.tables.list(), ...this.tables.keys.values(), ...this.listBlockRecords()]
      .filter((record) => record.epoch === epoch && record.serial > serial)
      .sort((a, b) => a.serial - b.serial)
      .slice(0, limit)
      .map((record) => {
        if ('header' in record) return getBlockId(record);
        return isCompacted(record) ? qualifyId(record) : record.id;
      });
  }

  listEnds(after: number, upTo: number): readonly ArchivedEnd[] {
    return this.tables
      .list('tasks')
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
    const { tables } = this;
    const { watermark, nowMs } = change;
    tables.compacts ||= enablesCompaction(change);
    this.hasBacklog = applyChange(tables, change);
    for (const id of change.deletedBlocks ?? []) this.blocks.delete(id);
    for (const block of change.blocks ?? []) {
      const slot = this.blocks.get(getBlockId(block))?.slot ?? ++this.lastSlot;
      this.blocks.set(getBlockId(block), { slot, block });
    }
    if (watermark && watermark.upTo > (this.watermarks.get(watermark.epoch)?.upTo ?? 0))
      this.watermarks.set(watermark.epoch, watermark);
    for (const key of tables.keys.values()) if (key.keyUntilMs < nowMs) tables.keys.delete(key.id);
    const epochs = new Set(
      [...tables.list(), ...this.listBlockRecords()].map(({ epoch }) => epoch),
    );
    for (const { epoch, untilMs } of this.watermarks.values())
      if (untilMs < nowMs && !epochs.has(epoch)) this.watermarks.delete(epoch);
    this.defer(() => saved());
  }

  private listBlockRecords(): BlockRecord[] {
    return Array.from(this.blocks.values(), ({ block }) => block);
  }
}

class MemoryTables implements Tables<TaskRecord> {
  readonly tasks = new Map<string, TaskRecord>();
  readonly keys = new Map<string, KeyRecord>();
  compacts = false;
  compactedTasks = 0;
  /** By id, the latest task first. */
  private readonly compacted = new Map<string, TaskRecord[]>();
  private readonly size = { bytes: 0, fullBytes: 0 };

  measure() {
    return this.size;
  }

  /** Without a name, lists both tables. */
  list(table?: TableName): TaskRecord[] {
    if (table === undefined) return [...this.list('tasks'), ...this.list('compacted')];
    return [...this[table].values()].flat();
  }

  listOldest(table: TableName, beforeMs: number): TaskRecord[] {
    return this.list(table)
      .filter(({ endedAtMs }) => endedAtMs < beforeMs)
      .sort((a, b) => a.endedAtMs - b.endedAtMs);
  }

  read(id: string): Stored | undefined {
    const listTasks = (of: string) =>
      [this.tasks.get(of) ?? [], this.compacted.get(of) ?? []].flat();
    const task = parseQualifiedId(id);
    const record =
      this.keys.get(id) ??
      listTasks(id)[0] ??
      (task && listTasks(task.id).find(({ number }) => number === task.number));
    return record && { record, isDamaged: false };
  }

  insert({ record }: Stored): void {
    const { id } = record;
    this.count(record, 1);
    if (isCompacted(record))
      this.compacted.set(id, [record, ...(this.compacted.get(id) ?? [])].sort(comparisons.newest));
    else if ('body' in record) this.tasks.set(id, record);
    else this.keys.set(id, record);
  }

  remove({ record }: Stored): void {
    const { id } = record;
    this.count(record, -1);
    if (isCompacted(record)) {
      const others = this.compacted.get(id)!.filter((other) => other !== record);
      if (others.length > 0) this.compacted.set(id, others);
      else this.compacted.delete(id);
    } else if (!this.tasks.delete(id)) this.keys.delete(id);
  }

  take(_: TableName, record: TaskRecord): Stored {
    const stored = { record, isDamaged: false };
    this.remove(stored);
    return stored;
  }

  private count(record: HistoryRecord, sign: 1 | -1): void {
    if (!('body' in record)) return;
    const bytes = sign * estimateRecordBytes(record);
    this.size.bytes += bytes;
    if (record.isCompacted) this.compactedTasks += sign;
    else this.size.fullBytes += bytes;
  }
}

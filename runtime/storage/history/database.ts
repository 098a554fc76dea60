/** The task history as SQLite tables (schema.ts), over one synchronous connection. */

import { statfsSync } from 'node:fs';
import {
  applyChange,
  PRUNED_PER_WRITE,
  type TableName,
} from '#actors/framework/tasks/history/record-rules.ts';
import {
  type ArchivedEnd,
  type BlockRecord,
  type Columns,
  enablesCompaction,
  type HistoryChange,
  type HistoryQuery,
  type HistoryRecord,
  type HistorySummary,
  type ListedBlock,
  type ListPosition,
  qualifyId,
  type SearchHints,
  type SearchPage,
  type Watermark,
} from '#actors/ports/history-store.ts';
import { assertFormat } from '#protocol/core/formats.ts';
import { includesNumber } from '#protocol/tasks/in-use.ts';
import { CHECKSUM_SCHEMA, DamagedRecordError } from './checksums.ts';
import { Connection } from './connection.ts';
import { ENDS_SCHEMA } from './ends.ts';
import { listMatches, seek } from './lists.ts';
import { COMPACTED_SCHEMA, SCHEMA } from './schema.ts';
import { searchCompacted } from './search.ts';
import { buildSpans, hasSpans } from './spans.ts';
import { COMPACTED_FORMAT, type ScrubStep, SqliteTables } from './tables.ts';

export const HISTORY_FILE = 'history.sqlite';

const TASK_TABLES = ['tasks', 'compacted'] as const;

/** All methods throw the errors of `node:sqlite`. */
export class HistoryDatabase {
  private readonly connection: Connection;
  private readonly tables: SqliteTables;
  private hasBacklog = false;

  /** Creates the file if it does not exist. Throws UNSUPPORTED_FORMAT. */
  constructor(file: string) {
    const connection = new Connection(file, { timeout: 200 });
    this.connection = connection;
    this.tables = new SqliteTables(connection);
    try {
      // The format is 0 in a new file, until `SCHEMA` has set it.
      const format = connection.readNumber('PRAGMA user_version');
      if (format === 0) connection.exec('PRAGMA auto_vacuum = FULL');
      else assertFormat('history', format, file);
      // `secure_delete` overwrites a replaced record, which may have had variables in the clear.
      connection.exec(`
        PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA temp_store = MEMORY;
        PRAGMA secure_delete = FAST; PRAGMA journal_size_limit = ${16 * 1024 * 1024};`);
      if (format === 0) connection.exec(SCHEMA);
      for (const schema of [CHECKSUM_SCHEMA, ENDS_SCHEMA, COMPACTED_SCHEMA])
        connection.exec(schema);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  summary(): HistorySummary {
    const [totals] = this.connection.rows<HistorySummary>(
      'SELECT tasks + compactedTasks AS tasks, compactedTasks FROM totals, compacted_totals',
    );
    return {
      ...totals!,
      bytes: this.tables.measure().bytes,
      watermarks: this.connection.rows<Watermark>('SELECT * FROM marks'),
      hasBacklog: this.hasBacklog || undefined,
    };
  }

  /** Throws DamagedRecordError. */
  get(id: string): HistoryRecord | undefined {
    const stored = this.connection.transact(() => this.tables.read(id));
    if (stored?.isDamaged) throw new DamagedRecordError(stored.id);
    return stored?.record;
  }

  /** Throws DamagedRecordError. */
  getBlock(id: string): BlockRecord | undefined {
    return this.tables.calls.get(id);
  }

  listBlocks(afterSlot: number, limit: number): readonly ListedBlock[] {
    return this.tables.calls.list(afterSlot, limit);
  }

  /** Returns the next ids that begin with `key-`, ascending. */
  listKeyIds(after: string, limit: number): string[] {
    const range = "id > ?1 AND id < 'key.'";
    const select = `SELECT id FROM tasks INDEXED BY tasks_by_id WHERE array = '' AND ${range}
      UNION ALL SELECT id FROM compacted INDEXED BY compacted_by_id WHERE array = '' AND ${range}
      UNION ALL SELECT id FROM keys WHERE ${range} ORDER BY id LIMIT ?2`;
    return this.connection.rows<ListPosition>(select, after, limit).map(({ id }) => id);
  }

  /** Verifies the next records after a cursor, which is empty at first. */
  scrub(after: string): ScrubStep {
    return this.connection.transact(() => this.tables.scrub(after));
  }

  list(query: HistoryQuery): readonly ListPosition[] {
    return this.connection.transact(() => listMatches(this.connection, query));
  }

  seek(query: HistoryQuery, count: number): ListPosition | undefined {
    return seek(this.connection, query, count);
  }

  columns(after: Columns | undefined, limit: number): readonly Columns[] {
    const page = this.connection.sql(
      `SELECT id, number, position, name, endedAtMs, json_array(array, queue, owner, state, agentId)
       FROM tasks INDEXED BY tasks_by_number WHERE (array, number, position) < (?, ?, ?)
       ORDER BY array DESC, number DESC, position DESC LIMIT ?`,
    );
    // Arrays are faster to create and to read than the row objects of `node:sqlite`.
    page.setReturnArrays(true);
    // "~" sorts after every character of an id.
    const rows = page.all(after?.array ?? '~', after?.number ?? 0, after?.position ?? 0, limit);
    // Columns that many tasks share arrive as one JSON string, so that their values are interned.
    const common = new Map<unknown, string[]>();
    return (rows as unknown as unknown[][]).map(([id, number, position, name, endedAtMs, text]) => {
      if (!common.has(text)) common.set(text, JSON.parse(text as string));
      const [array, queue, owner, state, agentId] = common.get(text)!;
      return {
        id,
        number,
        position,
        array,
        name,
        queue,
        owner,
        state,
        agentId,
        endedAtMs,
      } as Columns;
    });
  }

  searchCompacted(hints: SearchHints, after: SearchPage['next'], count: number): SearchPage {
    return searchCompacted(this.connection, hints, after, count);
  }

  after(epoch: number, serial: number, limit: number): readonly string[] {
    const selectFrom = (table: string, number = 'NULL') =>
      `SELECT id, serial, ${number} AS number FROM ${table} WHERE epoch = ?1 AND serial > ?2`;
    const all = [selectFrom('tasks'), selectFrom('keys'), selectFrom('compacted', 'number')];
    if (this.tables.calls.exist) all.push(selectFrom('call_headers'));
    return this.connection
      .rows<ListPosition>(
        `${all.join(' UNION ALL ')} ORDER BY serial LIMIT ?3`,
        epoch,
        serial,
        limit,
      )
      .map((row) => (row.number === null ? row.id : qualifyId(row)));
  }

  listEnds(after: number, upTo: number): readonly ArchivedEnd[] {
    return this.connection.rows('SELECT * FROM ends WHERE number > ? AND number <= ?', after, upTo);
  }

  findNextEnd(owner: string, after: number): number | undefined {
    const next = 'SELECT number FROM ends WHERE owner = ? AND number > ? ORDER BY number LIMIT 1';
    return this.connection.rows<ArchivedEnd>(next, owner, after)[0]?.number;
  }

  write(change: HistoryChange, rebuildsIndexes = false): void {
    try {
      this.connection.transact(() => this.apply(change, rebuildsIndexes), 'IMMEDIATE');
    } finally {
      this.tables.blocks.reset();
    }
    const added = change.records.length + (change.blocks?.length ?? 0);
    if (added === 0 && !this.hasBacklog) this.shrink();
  }

  /** Returns false if a write without records would certainly change nothing. */
  hasExpired(change: HistoryChange): boolean {
    const { connection, tables } = this;
    const { nowMs, oldestMs, compactBeforeMs = oldestMs, bytesMax, inUse = [] } = change;
    const hasOld = (table: TableName, beforeMs: number) => {
      let skipped = 0;
      for (const { number } of tables.listOldest(table, beforeMs))
        if (!includesNumber(inUse, number) || ++skipped > PRUNED_PER_WRITE) return true;
      return false;
    };
    return (
      !hasSpans(connection) ||
      this.needsVacuum() ||
      tables.measure().bytes > bytesMax ||
      hasOld('tasks', Math.max(oldestMs, compactBeforeMs)) ||
      hasOld('compacted', oldestMs) ||
      connection.readNumber('SELECT 1 FROM keys WHERE keyUntilMs < ?', nowMs) === 1 ||
      connection.readNumber(`SELECT 1 FROM ${this.unusedMarksSql}`, nowMs) === 1
    );
  }

  close(): void {
    this.connection.close();
  }

  /** A new master can fetch a record only while its epoch has a watermark. */
  private get unusedMarksSql(): string {
    const tables = [...TASK_TABLES, ...(this.tables.calls.exist ? ['call_headers'] : [])];
    const isUnused = (table: string) =>
      `NOT EXISTS (SELECT 1 FROM ${table} WHERE epoch = marks.epoch)`;
    return `marks WHERE untilMs < ? AND ${tables.map(isUnused).join(' AND ')}`;
  }

  private apply(change: HistoryChange, rebuildsIndexes: boolean): void {
    const { connection, tables } = this;
    const { watermark, nowMs } = change;
    if (rebuildsIndexes) connection.exec('REINDEX tasks; REINDEX compacted');
    if (rebuildsIndexes && tables.calls.exist) connection.exec('REINDEX call_headers');
    if (rebuildsIndexes || !hasSpans(connection))
      for (const table of TASK_TABLES) buildSpans(connection, table);
    // From this commit on, release 1.3 refuses the file. It would not see the compacted records.
    if (!tables.compacts && enablesCompaction(change))
      connection.exec(`PRAGMA user_version = ${COMPACTED_FORMAT}`);
    tables.calls.apply(change);
    this.hasBacklog = applyChange(tables, change);
    tables.blocks.flush();
    if (watermark !== undefined)
      connection
        .sql(
          `INSERT INTO marks VALUES (?, ?, ?) ON CONFLICT DO UPDATE
           SET upTo = excluded.upTo, untilMs = excluded.untilMs WHERE excluded.upTo > upTo`,
        )
        .run(watermark.epoch, watermark.upTo, watermark.untilMs);
    connection.sql('DELETE FROM keys WHERE keyUntilMs < ?').run(nowMs);
    connection.sql(`DELETE FROM ${this.unusedMarksSql}`).run(nowMs);
  }

  /**
   * Returns unused space to the file system. A file that release 1.3 has created must be rewritten
   * once for that, which is atomic and does not block readers. Afterwards each commit shrinks it.
   */
  private shrink(): void {
    const { connection } = this;
    try {
      if (this.needsVacuum())
        connection.exec('PRAGMA auto_vacuum = FULL; PRAGMA temp_store = FILE; VACUUM');
      connection.exec('PRAGMA wal_checkpoint(TRUNCATE)');
    } catch (error) {
      // The temporary directory may be full. The change is committed, and free pages are reused.
      if (toDatabaseFailure(error).kind === 'damaged') throw error;
    } finally {
      connection.exec('PRAGMA temp_store = MEMORY');
    }
  }

  private needsVacuum(): boolean {
    const read = (name: string) => this.connection.readNumber(`PRAGMA ${name}`);
    if (!this.tables.compacts || read('freelist_count') < read('page_count') / 4) return false;
    // VACUUM makes two copies, which must not fill a disk that a coord may share.
    const { bavail, bsize } = statfsSync(this.connection.location()!);
    return bavail * bsize > 4 * (read('page_count') - read('freelist_count')) * read('page_size');
  }
}

export interface DatabaseFailure {
  readonly kind: 'full' | 'damaged' | 'failed';
  readonly message: string;
}

/** SQLITE_CORRUPT, SQLITE_FULL, SQLITE_NOTADB. */
const KINDS: Readonly<Record<number, DatabaseFailure['kind']>> = {
  11: 'damaged',
  13: 'full',
  26: 'damaged',
};

export function toDatabaseFailure(error: unknown): DatabaseFailure {
  const { errcode = 0, message } = error as Error & { errcode?: number };
  return { kind: KINDS[errcode & 0xff] ?? 'failed', message };
}

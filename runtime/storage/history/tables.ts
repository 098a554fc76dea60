/** Reads, verifies and writes single records in SQLite. The caller provides the transaction. */
import type { SQLInputValue } from 'node:sqlite';
import type {
  Candidate,
  Stored,
  TableName,
  Tables,
} from '#actors/framework/tasks/history/record-rules.ts';
import {
  type HistoryRecord,
  isCompacted,
  type KeyRecord,
  parseQualifiedId,
  qualifyId,
  type TaskRecord,
} from '#actors/ports/history-store.ts';
import { Blocks } from './blocks.ts';
import { CallBlocks } from './call-blocks.ts';
import { computeChecksum, INVALID_CHECKSUM } from './checksums.ts';
import type { Connection } from './connection.ts';
import { isIndexedSql, KEY, TASK } from './schema.ts';
import { hasSpans, isCoveredSql, submittedSql } from './spans.ts';

const ADD_KEY = `INSERT INTO keys VALUES (${KEY.map(() => '?')})`;
const ADD_TASK = `INSERT INTO tasks VALUES (${TASK.map(() => '?')})`;
const ADD_COMPACTED = `INSERT INTO compacted VALUES (?, ${TASK.map(() => '?')}, ?)`;
/** `node:sqlite` throws for an integer above 2⁵³, which damage can make of an epoch. */
const READ_COMPACTED = `SELECT ${TASK.filter((name) => name !== 'body' && name !== 'epoch')},
  CAST(epoch AS REAL) AS epoch, submittedAtMs, crc FROM compacted WHERE slot = ?`;
const READ_SUBMITTED = `SELECT ${submittedSql('tasks', 'row')} FROM (SELECT ? AS body) row`;
/** The first format with compacted records. */
export const COMPACTED_FORMAT = 2;
const ROWS_PER_STEP = 100;
/** A scrubber's cursor is an id, or one of these prefixes and a slot. */
const SLOT_CURSOR = '#';
const CALLS_CURSOR = '@';

interface Row extends Candidate, Pick<TaskRecord, 'id' | 'endedAtMs'> {
  readonly rowid: number;
}

interface StoredRow extends Stored {
  /** The id by which a peer finds its copy. */
  readonly id: string;
  /** Only for a compacted record. */
  readonly slot?: number;
}

export interface ScrubStep {
  /** The cursor of the next step; undefined at the end. */
  readonly last: string | undefined;
  readonly damaged: readonly string[];
  readonly hasDamagedIndex: boolean;
}

type Entry = Pick<Row, 'id' | 'number' | 'rowid'>;

export class SqliteTables implements Tables<Row> {
  readonly blocks: Blocks;
  readonly calls: CallBlocks;
  private readonly connection: Connection;

  constructor(connection: Connection) {
    this.connection = connection;
    this.blocks = new Blocks(connection);
    this.calls = new CallBlocks(connection);
  }

  get compacts(): boolean {
    return this.connection.readNumber('PRAGMA user_version') >= COMPACTED_FORMAT;
  }

  /** With compaction, `bytes` is the used part of the file without calls. Before, it is release 1.3's estimate. */
  measure(): { bytes: number; fullBytes: number } {
    const fullBytes = this.connection.readNumber('SELECT bytes FROM totals');
    if (!this.compacts) return { bytes: fullBytes, fullBytes };
    const pageBytes = this.connection.readNumber('PRAGMA page_size');
    return { bytes: this.calls.countOtherPages() * pageBytes, fullBytes };
  }

  read(id: string): StoredRow | undefined {
    const latest = this.readRow('tasks', id) ?? this.readRow('keys', id) ?? this.findCompacted(id);
    const task = parseQualifiedId(id);
    if (latest !== undefined || task === undefined) return latest;
    const full = this.readRow('tasks', task.id);
    const isSame = (full?.record as TaskRecord | undefined)?.number === task.number;
    return isSame ? full : this.findCompacted(task.id, task.number);
  }

  insert({ record, isDamaged }: Stored): void {
    const { connection } = this;
    const values = toValues(record);
    const sum = (all: unknown[]) => (isDamaged ? INVALID_CHECKSUM : computeChecksum(all));
    if (isCompacted(record)) {
      const submittedAtMs = connection.readNumber(READ_SUBMITTED, record.body);
      const crc = sum([...values, submittedAtMs]);
      const slot = this.blocks.append(record.body);
      connection.sql(ADD_COMPACTED).run(slot, ...values.slice(0, -1), submittedAtMs, crc);
    } else {
      connection.sql('body' in record ? ADD_TASK : ADD_KEY).run(...values);
      connection.sql('INSERT OR REPLACE INTO checksums VALUES (?, ?)').run(record.id, sum(values));
    }
  }

  remove({ record, isDamaged, slot }: StoredRow): void {
    const table = slot !== undefined ? 'compacted' : 'body' in record ? 'tasks' : 'keys';
    const [where, key] = slot === undefined ? ['id = ?', record.id] : ['slot = ?', slot];
    // SQLite takes the whole file for corrupt if it cannot find a deleted row in an index.
    if (isDamaged && table !== 'keys' && this.listUnindexed(table, where, key).length > 0)
      this.connection.exec(`REINDEX ${table}`);
    this.connection.sql(`DELETE FROM ${table} WHERE ${where}`).run(key);
  }

  *listOldest(table: TableName, beforeMs: number): Generator<Row> {
    const page = `SELECT rowid AS rowid, id, number, array, endedAtMs FROM ${table}
      WHERE (endedAtMs, rowid) > (?, ?) AND endedAtMs < ? ORDER BY endedAtMs, rowid LIMIT ${ROWS_PER_STEP}`;
    for (let last = { endedAtMs: -Infinity, rowid: 0 }; ;) {
      const rows = this.connection.rows<Row>(page, last.endedAtMs, last.rowid, beforeMs);
      yield* rows;
      if (rows.length < ROWS_PER_STEP) return;
      last = rows.at(-1)!;
    }
  }

  take(table: TableName, row: Row): Stored | undefined {
    // This finds nothing if the id in the row, or the index of ids, is damaged. So we delete by rowid.
    const stored = table === 'tasks' ? this.readRow(table, row.id) : this.readSlot(row);
    if (stored?.isDamaged) this.remove(stored);
    this.connection.sql(`DELETE FROM ${table} WHERE rowid = ?`).run(row.rowid);
    return stored;
  }

  /** Verifies the next records after a cursor: the full ones and keys, the compacted, then the calls. */
  scrub(after: string): ScrubStep {
    if (after.startsWith(CALLS_CURSOR)) return this.scrubCalls(Number(after.slice(1)));
    if (after.startsWith(SLOT_CURSOR)) return this.scrubCompacted(Number(after.slice(1)));
    const page = 'SELECT id FROM checksums WHERE id > ? ORDER BY id LIMIT ?';
    const ids = this.connection.rows<KeyRecord>(page, after, ROWS_PER_STEP).map(({ id }) => id);
    const last = ids.at(-1);
    if (last === undefined) return this.scrubCompacted(0);
    const found = ids.map((id) => this.read(id));
    const unindexed = this.listUnindexed('tasks', 'id > ? AND id <= ?', after, last);
    return {
      last,
      damaged: found.flatMap((stored) => (stored?.isDamaged ? stored.id : [])),
      hasDamagedIndex: found.includes(undefined) || unindexed.length > 0,
    };
  }

  private scrubCompacted(after: number): ScrubStep {
    const { connection } = this;
    const select = 'SELECT slot AS rowid, id, number FROM compacted';
    const page = `${select} WHERE slot > ? ORDER BY slot LIMIT ?`;
    const rows = connection.rows<Entry>(page, after, ROWS_PER_STEP);
    const last = rows.at(-1)?.rowid;
    if (last === undefined) return this.scrubCalls(0);
    const unindexed = this.listUnindexed('compacted', 'slot > ? AND slot <= ?', after, last);
    const damaged = rows.filter((row) => this.readSlot(row)?.isDamaged);
    // The damage may be in the row's id or number, and then no peer would know the task. The index
    // still has both, so we search it, and do not have it rebuilt from a damaged row.
    const search = `${select} INDEXED BY compacted_by_id WHERE +slot = ? LIMIT 1`;
    const identify = (row: Entry) =>
      (unindexed.includes(row.rowid) && connection.rows<Entry>(search, row.rowid)[0]) || row;
    return {
      last: SLOT_CURSOR + last,
      damaged: damaged.map((row) => qualifyId(identify(row))),
      hasDamagedIndex: damaged.length === 0 && unindexed.length > 0,
    };
  }

  private scrubCalls(after: number): ScrubStep {
    const { last, ...found } = this.calls.scrub(after);
    return { ...found, last: last === undefined ? undefined : CALLS_CURSOR + last };
  }

  /** Returns the rowids of the selected tasks that an index does not have as they are. */
  private listUnindexed(table: TableName, where: string, ...values: SQLInputValue[]): number[] {
    const isCovered = hasSpans(this.connection) ? `array <> '' OR ${isCoveredSql(table)}` : 'TRUE';
    const select = `SELECT rowid AS rowid FROM ${table} row
      WHERE ${where} AND NOT (${isIndexedSql(table)} AND (${isCovered}))`;
    return this.connection.rows<Row>(select, ...values).map(({ rowid }) => rowid);
  }

  private readRow(table: 'tasks' | 'keys', id: string): StoredRow | undefined {
    const select = `SELECT ${table}.*, crc FROM ${table} LEFT JOIN checksums USING (id) WHERE ${table}.id = ?`;
    const row = this.connection.sql(select).get(id);
    if (row === undefined) return undefined;
    const { crc, ...record } = row as unknown as HistoryRecord & { crc: number | null };
    // A record that release 1.0 has written has no checksum.
    return { id, record, isDamaged: crc !== null && crc !== computeChecksum(toValues(record)) };
  }

  /** Without a number, finds the latest task that has the id. */
  private findCompacted(id: string, number?: number): StoredRow | undefined {
    const array = /^(.*)_\d+$/.exec(id)?.[1] ?? '';
    const select = `SELECT slot AS rowid, id, number FROM compacted INDEXED BY compacted_by_id
      WHERE array = ? AND id = ? AND number BETWEEN ? AND ? ORDER BY number DESC LIMIT 1`;
    const [entry] = this.connection.rows<Entry>(select, array, id, number ?? 0, number ?? Infinity);
    return entry && this.readSlot(entry);
  }

  private readSlot(entry: Entry): StoredRow | undefined {
    const slot = entry.rowid;
    const row = this.connection.sql(READ_COMPACTED).get(slot);
    if (row === undefined) return undefined;
    const { crc, submittedAtMs, ...columns } = row;
    const record = { ...columns, body: this.blocks.read(slot), isCompacted: true } as TaskRecord;
    const isDamaged = crc !== computeChecksum([...toValues(record), submittedAtMs]);
    return { id: qualifyId(entry), slot, record, isDamaged };
  }
}

function toValues(record: HistoryRecord): SQLInputValue[] {
  return 'body' in record ? TASK.map((name) => record[name]) : KEY.map((name) => record[name]);
}

/**
 * The task history as SQLite tables, over one synchronous connection. `tasks` has the records of
 * ended tasks. A record that is pruned before its `keyUntilMs` leaves a row without a body in
 * `keys`, so that a repeated submission is still recognized. `marks` has the watermarks: for each
 * leader's epoch, the serial number up to which this replica is complete.
 */

import { DatabaseSync, type SQLInputValue, type StatementSync } from 'node:sqlite';
import {
  type ArchivedEnd,
  type Columns,
  type HistoryChange,
  type HistoryQuery,
  type HistoryRecord,
  type HistorySummary,
  isLater,
  type KeyRecord,
  type ListPosition,
  RECORD_OVERHEAD_BYTES,
  type TaskRecord,
  type Watermark,
} from '#actors/ports/history-store.ts';
import { assertFormat, formatVersions } from '#protocol/core/formats.ts';
import {
  CHECKSUM_SCHEMA,
  computeChecksum,
  DamagedRecordError,
  INVALID_CHECKSUM,
} from './checksums.ts';
import { ENDS_SCHEMA } from './ends.ts';

export const HISTORY_FILE = 'history.sqlite';

const KEY = ['id', 'epoch', 'serial', 'state', 'digest', 'keyUntilMs'] as const;
const TASK = [
  ...KEY,
  ...([
    'number',
    'position',
    'array',
    'name',
    'queue',
    'owner',
    'agentId',
    'endedAtMs',
    'body',
  ] as const),
];
const ADD_KEY = `INSERT INTO keys VALUES (${KEY.map(() => '?')})`;
const ADD_TASK = `INSERT INTO tasks VALUES (${TASK.map(() => '?')})`;
const rowBytesSql = (row: string) => `(octet_length(${row}.body) + ${RECORD_OVERHEAD_BYTES})`;

/**
 * Both list indexes cover these filter columns, so a list scans at most one index and never reads a
 * task's row.
 */
const FILTERED = 'state, endedAtMs, name, queue, owner, agentId';
const INDEXES = Object.entries({
  tasks_by_id: `array, id, number, position, ${FILTERED}`,
  tasks_by_number: `array, number, position, id, ${FILTERED}`,
  tasks_by_serial: 'epoch, serial',
  tasks_by_end: 'endedAtMs',
});
const SCHEMA = `
  BEGIN;
  CREATE TABLE tasks (${TASK}, UNIQUE (id));
  ${INDEXES.map(([name, columns]) => `CREATE INDEX ${name} ON tasks (${columns});`).join('\n')}
  CREATE TABLE keys (${KEY}, PRIMARY KEY (id)) WITHOUT ROWID;
  CREATE INDEX keys_by_serial ON keys (epoch, serial);
  CREATE INDEX keys_by_time ON keys (keyUntilMs);
  CREATE TABLE marks (epoch PRIMARY KEY, upTo, untilMs);
  CREATE TABLE totals AS SELECT 0 AS tasks, 0 AS bytes;
  CREATE TRIGGER added AFTER INSERT ON tasks
    BEGIN UPDATE totals SET tasks = tasks + 1, bytes = bytes + ${rowBytesSql('new')}; END;
  CREATE TRIGGER removed AFTER DELETE ON tasks
    BEGIN UPDATE totals SET tasks = tasks - 1, bytes = bytes - ${rowBytesSql('old')}; END;
  PRAGMA user_version = ${formatVersions.history};
  COMMIT;`;

/** Whether every index has an entry that equals the task's row. */
const IS_INDEXED = `SELECT ${INDEXES.map(([name, columns]) => {
  const equal = ['rowid', ...columns.split(', ')].map((one) => `entry.${one} IS row.${one}`);
  return `EXISTS (SELECT 1 FROM tasks entry INDEXED BY ${name} WHERE ${equal.join(' AND ')})`;
}).join(' AND ')} AS isIndexed FROM tasks row WHERE id = ?`;
const SCRUBBED_PER_STEP = 100;

const ORDERS = { id: 'id', oldest: 'number, position', newest: 'number DESC, position DESC' };

/** A term of a WHERE clause. It is left out if its first value is undefined. */
type Condition = readonly [sql: string, ...values: (SQLInputValue | undefined)[]];

/** All methods throw the errors of `node:sqlite`. */
export class HistoryDatabase {
  private readonly database: DatabaseSync;
  private readonly statements = new Map<string, StatementSync>();

  /** Creates the file if it does not exist. Throws UNSUPPORTED_FORMAT. */
  constructor(file: string) {
    this.database = new DatabaseSync(file, { timeout: 200 });
    try {
      // The format is 0 in a new file, until `SCHEMA` has set it.
      const format = this.sql('PRAGMA user_version').get()!.user_version;
      if (format !== 0) assertFormat('history', format, file);
      this.database.exec(`
        PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA temp_store = MEMORY;
        PRAGMA journal_size_limit = ${16 * 1024 * 1024};`);
      if (format === 0) this.database.exec(SCHEMA);
      this.database.exec(CHECKSUM_SCHEMA);
      this.database.exec(ENDS_SCHEMA);
    } catch (error) {
      this.close();
      throw error;
    }
  }

  summary(): HistorySummary {
    const [totals] = this.rows<HistorySummary>('SELECT * FROM totals');
    return { ...totals!, watermarks: this.rows<Watermark>('SELECT * FROM marks') };
  }

  /** Throws DamagedRecordError. */
  get(id: string): HistoryRecord | undefined {
    const stored = this.read(id);
    if (stored?.isDamaged) throw new DamagedRecordError(id);
    return stored?.record;
  }

  /** Verifies the next records after the id `after`. `last` is undefined if there are none. */
  scrub(after: string): { last: string | undefined; damaged: string[]; hasDamagedIndex: boolean } {
    const page = 'SELECT id FROM checksums WHERE id > ? ORDER BY id LIMIT ?';
    // One snapshot, so that the writer removes no record between the queries.
    this.database.exec('BEGIN');
    try {
      const ids = this.rows<KeyRecord>(page, after, SCRUBBED_PER_STEP).map(({ id }) => id);
      const found = ids.map((id) => ({ id, stored: this.read(id) }));
      return {
        last: ids.at(-1),
        damaged: found.filter(({ stored }) => stored?.isDamaged).map(({ id }) => id),
        hasDamagedIndex: found.some(({ id, stored }) => !stored || !this.isIndexed(id)),
      };
    } finally {
      if (this.database.isTransaction) this.database.exec('ROLLBACK');
    }
  }

  list(query: HistoryQuery): readonly ListPosition[] {
    const { numbers, idPrefix, states } = query;
    const inList = 'IN (SELECT value FROM json_each(?))';
    // "+" keeps SQLite from using a condition for the range of the index, which `listRange` decides.
    return this.select(query, query.limit, 0, [
      [`state ${inList}`, states && JSON.stringify(states)],
      [`${isByNumbers(query) ? '' : '+'}number ${inList}`, numbers && JSON.stringify(numbers)],
      ['name GLOB ?', query.name?.replaceAll('[', '[[]')],
      ['queue = ?', query.queue],
      ['owner = ?', query.owner],
      ['agentId = ?', query.agentId],
      ['endedAtMs >= ?', query.sinceMs],
      ['+id BETWEEN ? AND ?', idPrefix, `${idPrefix}~`],
    ]);
  }

  seek(query: HistoryQuery, count: number): ListPosition | undefined {
    return isByNumbers(query) ? undefined : this.select(query, 1, count - 1, [])[0];
  }

  columns(after: Columns | undefined, limit: number): readonly Columns[] {
    const page = this.sql(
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

  after(epoch: number, serial: number, limit: number): readonly string[] {
    const selectFrom = (table: string) =>
      `SELECT id, serial FROM ${table} WHERE epoch = ? AND serial > ?`;
    const both = `${selectFrom('tasks')} UNION ALL ${selectFrom('keys')} ORDER BY serial LIMIT ?`;
    return this.rows<KeyRecord>(both, epoch, serial, epoch, serial, limit).map(({ id }) => id);
  }

  listEnds(after: number, upTo: number): readonly ArchivedEnd[] {
    return this.rows('SELECT * FROM ends WHERE number > ? AND number <= ?', after, upTo);
  }

  findNextEnd(owner: string, after: number): number | undefined {
    const next = 'SELECT number FROM ends WHERE owner = ? AND number > ? ORDER BY number LIMIT 1';
    return this.rows<ArchivedEnd>(next, owner, after)[0]?.number;
  }

  write(change: HistoryChange, rebuildsIndexes = false): void {
    const { records, watermark } = change;
    this.database.exec('BEGIN IMMEDIATE');
    try {
      if (rebuildsIndexes) this.database.exec('REINDEX tasks');
      for (const record of records) this.add(record);
      if (watermark !== undefined)
        this.sql(
          `INSERT INTO marks VALUES (?, ?, ?) ON CONFLICT DO UPDATE
           SET upTo = excluded.upTo, untilMs = excluded.untilMs WHERE excluded.upTo > upTo`,
        ).run(watermark.epoch, watermark.upTo, watermark.untilMs);
      this.prune(change);
      this.database.exec('COMMIT');
    } catch (error) {
      if (this.database.isTransaction) this.database.exec('ROLLBACK');
      throw error;
    }
  }

  /** Returns whether `write` would prune anything. */
  hasExpired({ nowMs, oldestMs, bytesMax }: HistoryChange): boolean {
    const { isAny } = this.sql(
      `SELECT EXISTS (SELECT 1 FROM tasks WHERE endedAtMs < ?) OR (SELECT bytes FROM totals) > ?
         OR EXISTS (SELECT 1 FROM keys WHERE keyUntilMs < ?)
         OR EXISTS (SELECT 1 FROM marks WHERE untilMs < ?) AS isAny`,
    ).get(oldestMs, bytesMax, nowMs, nowMs)!;
    return isAny === 1;
  }

  close(): void {
    this.database.close();
  }

  private select(
    query: HistoryQuery,
    limit: number,
    offset: number,
    filters: readonly Condition[],
  ): ListPosition[] {
    const { order } = query;
    const conditions = [...listRange(query), ...filters].filter(([, value]) => value !== undefined);
    const index = order === 'id' && !isByNumbers(query) ? 'tasks_by_id' : 'tasks_by_number';
    return this.rows<ListPosition>(
      `SELECT id, number, position FROM tasks INDEXED BY ${index}
       WHERE ${conditions.map(([condition]) => condition).join(' AND ')}
       ORDER BY ${ORDERS[order]} LIMIT ? OFFSET ?`,
      ...conditions.flatMap(([, ...values]) => values as SQLInputValue[]),
      limit,
      offset,
    );
  }

  /**
   * Reads tasks before keys, because another connection may turn a task into a key between the two
   * queries.
   */
  private read(id: string): { record: HistoryRecord; isDamaged: boolean } | undefined {
    const select = (table: string) =>
      this.sql(
        `SELECT ${table}.*, crc FROM ${table} LEFT JOIN checksums USING (id) WHERE ${table}.id = ?`,
      ).get(id);
    const row = select('tasks') ?? select('keys');
    if (row === undefined) return undefined;
    const { crc, ...record } = row as unknown as HistoryRecord & { crc: number | null };
    // A record that release 1.0 has written has no checksum.
    return { record, isDamaged: crc !== null && crc !== computeChecksum(toValues(record)) };
  }

  private isIndexed(id: string): boolean {
    return this.sql(IS_INDEXED).get(id)?.isIndexed !== 0;
  }

  /** Any record replaces a damaged one, whose own epoch cannot be trusted. */
  private add(record: HistoryRecord): void {
    const existing = this.read(record.id);
    if (existing !== undefined) {
      if (!existing.isDamaged && !isLater(record, existing.record)) return;
      this.remove(existing);
    }
    this.insert(record, false);
  }

  private insert(record: HistoryRecord, isDamaged: boolean): void {
    const values = toValues(record);
    this.sql('body' in record ? ADD_TASK : ADD_KEY).run(...values);
    const crc = isDamaged ? INVALID_CHECKSUM : computeChecksum(values);
    this.sql('INSERT OR REPLACE INTO checksums VALUES (?, ?)').run(record.id, crc);
  }

  private remove({ record, isDamaged }: { record: HistoryRecord; isDamaged: boolean }): void {
    // SQLite takes the whole file for corrupt if it cannot find a deleted row in an index.
    if (isDamaged && !this.isIndexed(record.id)) this.database.exec('REINDEX tasks');
    this.sql(`DELETE FROM ${'body' in record ? 'tasks' : 'keys'} WHERE id = ?`).run(record.id);
  }

  private prune({ nowMs, oldestMs, bytesMax }: HistoryChange): void {
    const oldest = this.sql(
      'SELECT rowid, id, endedAtMs, (SELECT bytes FROM totals) AS bytes FROM tasks ORDER BY endedAtMs LIMIT 1',
    );
    for (let row = oldest.get(); row !== undefined; row = oldest.get()) {
      const { endedAtMs, bytes } = row as Record<'endedAtMs' | 'bytes', number>;
      if (endedAtMs >= oldestMs && bytes <= bytesMax) break;
      // This finds nothing if the id in the row, or the index of ids, is damaged. So we delete by
      // rowid below.
      const stored = this.read(row.id as string);
      if (stored?.isDamaged) this.remove(stored);
      this.sql('DELETE FROM tasks WHERE rowid = ?').run(row.rowid!);
      if (stored === undefined || stored.record.keyUntilMs < nowMs) continue;
      const { body: _, ...key } = stored.record as TaskRecord;
      this.insert(key, stored.isDamaged);
    }
    this.sql('DELETE FROM keys WHERE keyUntilMs < ?').run(nowMs);
    this.sql('DELETE FROM marks WHERE untilMs < ?').run(nowMs);
  }

  private rows<Row>(text: string, ...values: SQLInputValue[]): Row[] {
    return this.sql(text)
      .all(...values)
      .map((row) => ({ ...row }) as Row);
  }

  private sql(text: string): StatementSync {
    if (!this.statements.has(text)) this.statements.set(text, this.database.prepare(text));
    return this.statements.get(text)!;
  }
}

function toValues(record: HistoryRecord): SQLInputValue[] {
  return 'body' in record ? TASK.map((name) => record[name]) : KEY.map((name) => record[name]);
}

/** Whether each of the query's numbers is one task, which the index finds directly. */
function isByNumbers({ numbers, array }: HistoryQuery): boolean {
  return numbers !== undefined && !array;
}

/** Returns the part of the index that a query examines: at most one bound on each side. */
function listRange({ order, array = '', after, until, idPrefix }: HistoryQuery): Condition[] {
  if (order !== 'id') {
    const [from, to] = order === 'oldest' ? ['>', '<='] : ['<', '>='];
    return [
      ['array = ?', array],
      [`(number, position) ${from} (?, ?)`, after?.number, after?.position],
      [`(number, position) ${to} (?, ?)`, until?.number, until?.position],
    ];
  }
  const isInPrefix = after !== undefined && after.id >= (idPrefix ?? '');
  return [
    ['array = ?', array],
    isInPrefix ? ['id > ?', after.id] : ['id >= ?', idPrefix],
    // "~" sorts after every character of an id.
    ['id <= ?', until?.id ?? (idPrefix ? `${idPrefix}~` : undefined)],
  ];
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

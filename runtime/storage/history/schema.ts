/**
 * The tables of the history. `tasks` has the full records, and `compacted` the older ones, whose bodies
 * are in `blocks`. A record that is deleted before its `keyUntilMs` leaves a row in `keys`, so that a
 * repeated submission is still recognized. `marks` has the watermarks: for each leader's epoch, the
 * serial number up to which this replica is complete.
 */
import type { TableName } from '#actors/framework/tasks/history/record-rules.ts';
import { RECORD_OVERHEAD_BYTES } from '#actors/ports/history-store.ts';
import { oldestFormatVersions } from '#protocol/core/formats.ts';
import { BLOCK_SLOTS, hasRecordsSql } from './blocks.ts';

export const KEY = ['id', 'epoch', 'serial', 'state', 'digest', 'keyUntilMs'] as const;
const LISTED = ['number', 'position', 'array', 'name', 'queue', 'owner', 'agentId'] as const;
export const TASK = [...KEY, ...LISTED, 'endedAtMs', 'body'] as const;

/** Both list indexes of `tasks` cover these filter columns, because its rows are large. */
const FILTERED = 'state, endedAtMs, name, queue, owner, agentId';
/** The columns of the index `<table>_by_<key>`. */
const INDEXES = {
  tasks: {
    id: `array, id, number, position, ${FILTERED}`,
    number: `array, number, position, id, ${FILTERED}`,
    serial: 'epoch, serial',
    end: 'endedAtMs',
  },
  compacted: {
    id: 'array, id, number',
    number: 'array, number, position',
    name: 'name, number, position',
    owner: 'owner, number, position',
    serial: 'epoch, serial',
    end: 'endedAtMs',
  },
};

/** Elements have their array's name and owner, so these two indexes leave them out. */
const isIncludedSql = (key: string) => (key === 'name' || key === 'owner' ? "array = ''" : '');
const createIndexesSql = (table: TableName) =>
  Object.entries(INDEXES[table])
    .map(([key, columns]) => {
      const where = isIncludedSql(key) && `WHERE ${isIncludedSql(key)}`;
      return `CREATE INDEX IF NOT EXISTS ${table}_by_${key} ON ${table} (${columns}) ${where};`;
    })
    .join('\n');
const rowBytesSql = (row: string) => `(octet_length(${row}.body) + ${RECORD_OVERHEAD_BYTES})`;

/** A file has the format of release 1.3 until it may have compacted records. */
export const SCHEMA = `
  BEGIN;
  CREATE TABLE tasks (${TASK}, UNIQUE (id));
  ${createIndexesSql('tasks')}
  CREATE TABLE keys (${KEY}, PRIMARY KEY (id)) WITHOUT ROWID;
  CREATE INDEX keys_by_serial ON keys (epoch, serial);
  CREATE INDEX keys_by_time ON keys (keyUntilMs);
  CREATE TABLE marks (epoch PRIMARY KEY, upTo, untilMs);
  CREATE TABLE totals AS SELECT 0 AS tasks, 0 AS bytes;
  CREATE TRIGGER added AFTER INSERT ON tasks
    BEGIN UPDATE totals SET tasks = tasks + 1, bytes = bytes + ${rowBytesSql('new')}; END;
  CREATE TRIGGER removed AFTER DELETE ON tasks
    BEGIN UPDATE totals SET tasks = tasks - 1, bytes = bytes - ${rowBytesSql('old')}; END;
  PRAGMA user_version = ${oldestFormatVersions.history};
  COMMIT;`;

/** Release 1.3 ignores these tables. Without the type INTEGER, each number would take eight bytes. */
export const COMPACTED_SCHEMA = `
  BEGIN;
  CREATE TABLE IF NOT EXISTS compacted (slot INTEGER PRIMARY KEY, id, epoch INTEGER, serial INTEGER,
    state, digest, keyUntilMs INTEGER, number INTEGER, position INTEGER, array, name, queue, owner,
    agentId, endedAtMs INTEGER, submittedAtMs INTEGER, crc INTEGER);
  ${createIndexesSql('compacted')}
  CREATE TABLE IF NOT EXISTS blocks (block INTEGER PRIMARY KEY, data);
  CREATE TABLE IF NOT EXISTS compacted_totals AS SELECT 0 AS compactedTasks;
  CREATE TRIGGER IF NOT EXISTS compacted_added AFTER INSERT ON compacted
    BEGIN UPDATE compacted_totals SET compactedTasks = compactedTasks + 1; END;
  CREATE TRIGGER IF NOT EXISTS compacted_removed AFTER DELETE ON compacted BEGIN
    UPDATE compacted_totals SET compactedTasks = compactedTasks - 1;
    DELETE FROM blocks WHERE block = old.slot / ${BLOCK_SLOTS} AND NOT ${hasRecordsSql('block')};
  END;
  COMMIT;`;

/** Whether every index of the table has an entry that equals the task `row`. */
export function isIndexedSql(table: TableName): string {
  const checks = Object.entries(INDEXES[table]).map(([key, columns]) => {
    const equal = ['rowid', ...columns.split(', ')].map((one) => `entry.${one} IS row.${one}`);
    const isIncluded = isIncludedSql(key) || 'TRUE';
    return `(NOT ${isIncluded} OR EXISTS (SELECT 1 FROM ${table} entry INDEXED BY ${table}_by_${key}
      WHERE ${isIncluded} AND ${equal.join(' AND ')}))`;
  });
  return checks.join(' AND ');
}

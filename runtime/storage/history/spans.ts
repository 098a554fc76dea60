/**
 * The index for windows of time, like PostgreSQL's BRIN. A *span* is a range of task numbers, with the
 * earliest submission and the latest end among its tasks (elements aside). A list visits only the
 * spans that overlap its window, in the order of the numbers. A task that ran for a year, or under a
 * wrong clock, costs one more span. Triggers keep the index, also while release 1.3 writes the file.
 */
import type { TableName } from '#actors/framework/tasks/history/record-rules.ts';
import type { Connection } from './connection.ts';

export const SPAN_NUMBERS = 256;

const spanSql = (row: string) => `CAST(${row}.number / ${SPAN_NUMBERS} AS INTEGER)`;

export function submittedSql(table: TableName, row: string): string {
  if (table === 'compacted') return `${row}.submittedAtMs`;
  return `coalesce(iif(json_valid(${row}.body), ${row}.body ->> '$.task.submittedAtMs', 0), 0)`;
}

export function isInSpanSql(span: string): string {
  return `number >= ${span} * ${SPAN_NUMBERS} AND number < (${span} + 1) * ${SPAN_NUMBERS}`;
}

/** Whether the span of the task `row` covers its times. */
export function isCoveredSql(table: TableName): string {
  return `EXISTS (SELECT 1 FROM ${table}_spans WHERE span = ${spanSql('row')}
    AND fromMs <= ${submittedSql(table, 'row')} AND toMs >= row.endedAtMs)`;
}

/** False for a file of release 1.3, until its first write. */
export function hasSpans(connection: Connection): boolean {
  return connection.readNumber(`SELECT 1 FROM sqlite_schema WHERE name = 'tasks_spans'`) === 1;
}

/** Creates or rebuilds the index. It reads the whole table, so only the writer's thread calls it. */
export function buildSpans(connection: Connection, table: TableName): void {
  const spans = `${table}_spans`;
  const widen = (source: string) => `
    INSERT INTO ${spans} SELECT ${spanSql('new')}, ${submittedSql(table, 'new')}, new.endedAtMs
    ${source} WHERE new.array = '' ON CONFLICT DO UPDATE
    SET fromMs = min(fromMs, excluded.fromMs), toMs = max(toMs, excluded.toMs);`;
  connection.exec(`
    CREATE TABLE IF NOT EXISTS ${spans} (span INTEGER PRIMARY KEY, fromMs, toMs);
    DELETE FROM ${spans};
    ${widen(`FROM ${table} new NOT INDEXED`)}
    CREATE TRIGGER IF NOT EXISTS ${spans}_added AFTER INSERT ON ${table} BEGIN ${widen('')} END;
    CREATE TRIGGER IF NOT EXISTS ${spans}_removed AFTER DELETE ON ${table} BEGIN
      DELETE FROM ${spans} WHERE span = ${spanSql('old')}
      AND NOT EXISTS (SELECT 1 FROM ${table} WHERE array = '' AND ${isInSpanSql('span')});
    END;`);
}

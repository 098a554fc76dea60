/** Copies a replica of the history for a backup. */
import { rmSync } from 'node:fs';
import { DatabaseSync, type SQLInputValue } from 'node:sqlite';
import { toDatabaseFailure } from './database.ts';

/**
 * Copies the undamaged replica that is furthest ahead, while masters may write them. Returns false
 * if there is none.
 */
export function copyNewestHistory(files: readonly string[], target: string): boolean {
  const query = (file: string, sql: string, ...values: SQLInputValue[]) => {
    const database = new DatabaseSync(file, { readOnly: true, timeout: 5000 });
    try {
      return database.prepare(sql).all(...values);
    } catch (error) {
      if (toDatabaseFailure(error).kind !== 'damaged') throw error;
      rmSync(target, { force: true });
      return undefined;
    } finally {
      database.close();
    }
  };
  // The replica of a master that no longer runs keeps its expired watermarks.
  const total = 'SELECT total(upTo) AS count FROM marks WHERE untilMs > ?';
  const countRecords = (file: string) => Number(query(file, total, Date.now())?.[0]?.count ?? 0);
  const hasTables = (file: string) => query(file, 'PRAGMA user_version')?.[0]?.user_version;
  return files
    .filter(hasTables)
    .map((file) => ({ file, count: countRecords(file) }))
    .sort((one, other) => other.count - one.count)
    .some(({ file }) => query(file, 'VACUUM INTO ?', target) !== undefined);
}

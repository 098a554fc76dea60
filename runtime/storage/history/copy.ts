/** Copies a replica of the history for a backup. */
import { rmSync } from 'node:fs';
import { DatabaseSync, type SQLInputValue } from 'node:sqlite';
import type { Watermark } from '#actors/ports/history-store.ts';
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
  // The replica of a master that no longer runs keeps its expired watermarks. So those only
  // decide a tie, against a new master that is still fetching the older tasks.
  const total = 'SELECT total(upTo) AS count FROM marks WHERE untilMs > ?';
  const countRecords = (file: string, afterMs: number) =>
    Number(query(file, total, afterMs)?.[0]?.count ?? 0);
  const hasTables = (file: string) => query(file, 'PRAGMA user_version')?.[0]?.user_version;
  return files
    .filter(hasTables)
    .map((file) => ({ file, recent: countRecords(file, Date.now()), all: countRecords(file, 0) }))
    .sort((one, other) => other.recent - one.recent || other.all - one.all)
    .some(({ file }) => query(file, 'VACUUM INTO ?', target) !== undefined);
}

/** Returns how far a copy reaches in each leadership. */
export function readWatermarks(file: string): Watermark[] {
  const database = new DatabaseSync(file, { readOnly: true });
  try {
    return database.prepare('SELECT * FROM marks').all() as unknown as Watermark[];
  } finally {
    database.close();
  }
}

/**
 * SQLite has no checksums, so each record has one in a table of its own. A record from release 1.0
 * has none.
 */
import { crc32 } from 'node:zlib';

export const CHECKSUM_SCHEMA = `
  CREATE TABLE IF NOT EXISTS checksums (id PRIMARY KEY, crc) WITHOUT ROWID;
  CREATE TRIGGER IF NOT EXISTS task_checksum AFTER DELETE ON tasks
    BEGIN DELETE FROM checksums WHERE id = old.id; END;
  CREATE TRIGGER IF NOT EXISTS key_checksum AFTER DELETE ON keys
    BEGIN DELETE FROM checksums WHERE id = old.id; END;`;

/** No record has this checksum. */
export const INVALID_CHECKSUM = -1;

export function computeChecksum(values: readonly unknown[]): number {
  return crc32(values.join('\n'));
}

export class DamagedRecordError extends Error {
  override readonly name = 'DamagedRecordError';
  readonly id: string;

  constructor(id: string) {
    super(`the record of task ${id} does not match its checksum`);
    this.id = id;
  }
}

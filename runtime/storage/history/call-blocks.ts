/**
 * The blocks of calls in SQLite. Their headers have a table of their own, which a master reads whole
 * when it starts. The caller provides the transaction.
 */
import { crc32 } from 'node:zlib';
import {
  type BlockRecord,
  getBlockId,
  type HistoryChange,
  type ListedBlock,
} from '#actors/ports/history-store.ts';
import { DamagedRecordError } from './checksums.ts';
import type { Connection } from './connection.ts';

/** The first format with these tables. A file gets it with its first block. */
const FORMAT = 3;
const SCHEMA = `
  CREATE TABLE call_headers (slot INTEGER PRIMARY KEY, id UNIQUE, epoch, serial, crc, dataBytes, header, keys);
  CREATE INDEX call_headers_by_serial ON call_headers (epoch, serial, id);
  CREATE TABLE call_data (slot INTEGER PRIMARY KEY, dataCrc, data);
  CREATE TABLE call_totals AS SELECT 0 AS pages;
  PRAGMA user_version = ${FORMAT};`;
/** `node:sqlite` throws for an integer above 2⁵³, which damage can make of any number. */
const HEADER = `slot, id, header, keys, ${['epoch', 'serial', 'crc', 'dataBytes'].map(
  (name) => `CAST(${name} AS REAL) AS ${name}`,
)}`;
const BLOCKS_PER_SCRUB = 20;

interface HeaderRow extends Omit<BlockRecord, 'data'> {
  readonly slot: number;
  readonly id: string;
  readonly crc: number;
  readonly dataBytes: number;
}

export class CallBlocks {
  private readonly connection: Connection;

  constructor(connection: Connection) {
    this.connection = connection;
  }

  get exist(): boolean {
    return this.connection.readNumber('PRAGMA user_version') >= FORMAT;
  }

  /** Returns the used pages of the file without those of calls, which have a limit of their own. */
  countOtherPages(): number {
    const pages = this.exist ? this.connection.readNumber('SELECT pages FROM call_totals') : 0;
    return Math.max(0, this.countUsedPages() - pages);
  }

  list(after: number, limit: number): ListedBlock[] {
    if (!this.exist) return [];
    const page = `SELECT ${HEADER} FROM call_headers WHERE slot > ? ORDER BY slot LIMIT ?`;
    return this.connection.rows<HeaderRow>(page, after, limit).map((row) => {
      if (isIntact(row)) return { slot: row.slot, id: row.id, block: row };
      // The damage may be in the id, by which a peer finds its copy. The index has it too.
      const search =
        'SELECT id FROM call_headers INDEXED BY call_headers_by_serial WHERE +slot = ?';
      const [{ id } = row] = this.connection.rows<HeaderRow>(search, row.slot);
      return { slot: row.slot, id };
    });
  }

  /** Throws DamagedRecordError. */
  get(id: string): BlockRecord | undefined {
    if (!this.exist) return undefined;
    const select = `SELECT ${HEADER}, CAST(dataCrc AS REAL) AS dataCrc, data
      FROM call_headers LEFT JOIN call_data USING (slot) WHERE id = ?`;
    const [row] = this.connection.rows<HeaderRow & BlockRecord & { dataCrc: number }>(select, id);
    if (row === undefined) return undefined;
    const { epoch, serial, header, keys, data, dataCrc } = row;
    if (!isIntact(row) || !(data instanceof Uint8Array) || crc32(data) !== dataCrc)
      throw new DamagedRecordError(id);
    return { epoch, serial, header, keys, data };
  }

  /** Verifies the next blocks after a slot. `last` is undefined at the end. */
  scrub(after: number): { last: number | undefined; damaged: string[]; hasDamagedIndex: boolean } {
    const page = this.list(after, BLOCKS_PER_SCRUB);
    const damaged: string[] = [];
    let hasDamagedIndex = false;
    for (const { id } of page)
      try {
        if (this.get(id) === undefined) hasDamagedIndex = true;
      } catch (error) {
        if (!(error instanceof DamagedRecordError)) throw error;
        damaged.push(id);
      }
    return { last: page.at(-1)?.slot, damaged, hasDamagedIndex };
  }

  apply({ blocks = [], deletedBlocks = [] }: HistoryChange): void {
    if (blocks.length === 0 && (deletedBlocks.length === 0 || !this.exist)) return;
    const { connection } = this;
    const pagesBefore = this.countUsedPages();
    if (!this.exist) connection.exec(SCHEMA);
    for (const id of deletedBlocks) this.delete(id);
    for (const block of blocks) this.put(block);
    const growth = this.countUsedPages() - pagesBefore;
    connection.sql('UPDATE call_totals SET pages = pages + ?').run(growth);
  }

  private put(block: BlockRecord): void {
    const { epoch, serial, header, keys, data } = block;
    const id = getBlockId(block);
    this.delete(id);
    const crc = computeHeaderChecksum({ ...block, id, dataBytes: data.length });
    const { lastInsertRowid: slot } = this.connection
      .sql("INSERT INTO call_headers VALUES (NULL, ?, ?, ?, ?, ?, ?, coalesce(?, x''))")
      .run(id, epoch, serial, crc, data.length, header, keys);
    this.connection.sql('REPLACE INTO call_data VALUES (?, ?, ?)').run(slot, crc32(data), data);
  }

  private delete(id: string): void {
    const { connection } = this;
    const slot = connection.readNumber('SELECT slot FROM call_headers WHERE id = ?', id);
    if (slot === 0) return;
    // SQLite takes the whole file for corrupt if it cannot find a deleted row in an index.
    if (this.list(slot - 1, 1)[0]?.block === undefined) connection.exec('REINDEX call_headers');
    connection.sql('DELETE FROM call_data WHERE slot = ?').run(slot);
    connection.sql('DELETE FROM call_headers WHERE slot = ?').run(slot);
  }

  /** Without the pointer maps of `auto_vacuum`, which go only at a commit, and belong to no table. */
  private countUsedPages(): number {
    const read = (name: string) => this.connection.readNumber(`PRAGMA ${name}`);
    const pages = read('page_count');
    const mapPages = Math.ceil((pages - 1) / (Math.floor(read('page_size') / 5) + 1));
    return pages - read('freelist_count') - (read('auto_vacuum') === 0 ? 0 : mapPages);
  }
}

function isIntact(row: HeaderRow): boolean {
  return row.keys instanceof Uint8Array && row.crc === computeHeaderChecksum(row);
}

function computeHeaderChecksum(row: Omit<HeaderRow, 'slot' | 'crc'>): number {
  const { id, epoch, serial, dataBytes, header, keys } = row;
  return crc32([id, epoch, serial, dataBytes, header].join('\n'), crc32(keys));
}

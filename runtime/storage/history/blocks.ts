/**
 * The bodies of compacted records. Tasks resemble each other, so their bodies are compressed together,
 * as the lines of a block. A record's *slot* is its block's number × `BLOCK_SLOTS` + its line.
 * Blocks are never replicated, and differ between replicas.
 */
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { tryRead } from '../../basics/try-read.ts';
import type { Connection } from './connection.ts';

export const BLOCK_SLOTS = 64;
/** A longer block takes no further body, because reading one body decompresses all of them. */
const BLOCK_CHARACTERS = 256 * 1024;
const CACHED_BLOCKS = 8;
const COMPRESSION = {
  params: { [constants.ZSTD_c_compressionLevel]: 9, [constants.ZSTD_c_checksumFlag]: 1 },
};

export class Blocks {
  private readonly connection: Connection;
  private readonly cache = new Map<number, { data: Uint8Array; lines: readonly string[] }>();
  /** The block that the current transaction fills. */
  private open: { readonly block: number; readonly lines: string[] } | undefined;

  constructor(connection: Connection) {
    this.connection = connection;
  }

  /** Returns undefined if the block is damaged. */
  read(slot: number): string | undefined {
    const block = Math.floor(slot / BLOCK_SLOTS);
    return (block === this.open?.block ? this.open.lines : this.load(block))[slot % BLOCK_SLOTS];
  }

  /** Returns the slot. The caller must insert its row at once, and `flush` before it commits. */
  append(body: string): number {
    // We continue the last block, or a cluster with few tasks would have a block for each.
    if (this.open === undefined) {
      const last = this.connection.readNumber('SELECT max(slot) FROM compacted');
      const block = Math.floor(last / BLOCK_SLOTS);
      const lines = [...this.load(block)];
      const isIntact = lines.length > last % BLOCK_SLOTS;
      this.open = isIntact ? { block, lines } : { block: block + 1, lines: [] };
    }
    const { block, lines } = this.open;
    const characters = lines.reduce((sum, line) => sum + line.length, 0);
    if (lines.length >= BLOCK_SLOTS || characters > BLOCK_CHARACTERS) {
      this.flush();
      this.open = { block: block + 1, lines: [] };
    }
    return this.open.block * BLOCK_SLOTS + this.open.lines.push(body.replaceAll('\n', ' ')) - 1;
  }

  flush(): void {
    if (this.open === undefined) return;
    const { block, lines } = this.open;
    // The size limit may already have evicted all of the block's records.
    this.connection
      .sql(`REPLACE INTO blocks SELECT :block, :data WHERE ${hasRecordsSql(':block')}`)
      .run({ block, data: zstdCompressSync(lines.join('\n'), COMPRESSION) });
  }

  /** Call it when a transaction has ended, in either way. */
  reset(): void {
    this.open = undefined;
  }

  /** Returns no lines for a block that is missing or damaged. */
  private load(block: number): readonly string[] {
    const data = this.connection.sql('SELECT data FROM blocks WHERE block = ?').get(block)?.data;
    if (!(data instanceof Uint8Array)) return [];
    // Another connection may have extended the block since we cached it.
    const cached = this.cache.get(block);
    if (cached !== undefined && Buffer.compare(cached.data, data) === 0) return cached.lines;
    if (this.cache.size >= CACHED_BLOCKS) this.cache.clear();
    const lines = decompress(data);
    this.cache.set(block, { data, lines });
    return lines;
  }
}

/** `block` is an SQL expression. */
export function hasRecordsSql(block: string): string {
  return `EXISTS (SELECT 1 FROM compacted
    WHERE slot >= ${block} * ${BLOCK_SLOTS} AND slot < (${block} + 1) * ${BLOCK_SLOTS})`;
}

function decompress(data: Uint8Array): string[] {
  return tryRead(() => zstdDecompressSync(data).toString().split('\n')) ?? [];
}

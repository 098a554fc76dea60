/** Reads Jute records from a file that need not fit into memory. */
import { createReadStream } from 'node:fs';
import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import adler32 from 'adler-32';
import snappy from 'snappyjs';
import { FrameDecoder } from '#actors/coord/api/zookeeper/wire/framing.ts';
import { JuteReader } from '#actors/coord/api/zookeeper/wire/jute.ts';
import { ByteView } from '#actors/coord/codec/byte-view.ts';
import { MesozooError } from '#protocol/core/errors.ts';

export const CHUNK_BYTES = 256 * 1024;
/** Keeps a damaged length from filling the memory. ZooKeeper's default limit is 1 MiB. */
const RECORD_BYTES_MAX = 256 * 1024 * 1024;
const SNAPPY_HEADER_BYTES = 16;

export function badData(message: string): MesozooError {
  return new MesozooError('BAD_ZOOKEEPER_DATA', message);
}

export function computeChecksum(bytes: Uint8Array, previous = 1): number {
  return adler32.buf(bytes, previous) >>> 0;
}

export class RecordStream {
  private readonly chunks: AsyncGenerator<Uint8Array>;
  private unread: Uint8Array = Buffer.alloc(0);
  /** The Adler-32 of all records that have been read. */
  checksum = 1;

  /** Decompresses by the file's suffix. `onRead` gets the size of each read from the disk. */
  constructor(path: string, onRead: (bytes: number) => void) {
    this.chunks = readChunks(path, onRead);
  }

  /**
   * Calls `read` for each record until it returns false. Resolves with false if a record is cut off
   * or malformed. `read` is repeated for a record that spans chunks, so it must decode before it acts.
   */
  async readWhile(read: (reader: JuteReader) => boolean): Promise<boolean> {
    do {
      const reader = new JuteReader(new ByteView(this.unread));
      let { remaining } = reader;
      try {
        while (read(reader)) remaining = reader.remaining;
        this.consume(reader.remaining);
        return true;
      } catch (error) {
        if ((error as MesozooError).code !== 'MARSHALLING_ERROR') throw error;
        this.consume(remaining);
      }
    } while (await this.fill());
    return false;
  }

  /** Resolves with undefined if the record is cut off or malformed. */
  async readOne<Item>(read: (reader: JuteReader) => Item): Promise<Item | undefined> {
    let item: Item | undefined;
    await this.readWhile((reader) => {
      item = read(reader);
      return false;
    });
    return item;
  }

  async *readRest(): AsyncGenerator<Uint8Array> {
    yield this.unread;
    yield* this.chunks;
  }

  async close(): Promise<void> {
    await this.chunks.return(undefined);
  }

  private consume(remaining: number): void {
    const end = this.unread.length - remaining;
    this.checksum = computeChecksum(this.unread.subarray(0, end), this.checksum);
    this.unread = this.unread.subarray(end);
  }

  /** Doubles the unread bytes, so that a large record is not decoded once for each chunk. */
  private async fill(): Promise<boolean> {
    if (this.unread.length > RECORD_BYTES_MAX) return false;
    const parts = [this.unread];
    for (let added = 0; added <= this.unread.length;) {
      const { done, value } = await this.chunks.next();
      if (done) break;
      parts.push(value);
      added += value.length;
    }
    this.unread = Buffer.concat(parts);
    return parts.length > 1;
  }
}

async function* readChunks(path: string, onRead: (bytes: number) => void) {
  async function* readFile(start = 0): AsyncGenerator<Uint8Array> {
    for await (const chunk of createReadStream(path, { start, highWaterMark: CHUNK_BYTES })) {
      onRead(chunk.length);
      yield chunk;
    }
  }
  try {
    if (path.endsWith('.snappy')) yield* uncompressSnappy(readFile(SNAPPY_HEADER_BYTES));
    else if (!path.endsWith('.gz')) yield* readFile();
    // The iteration reports the pipeline's errors.
    else yield* pipeline(readFile(), createGunzip({ chunkSize: CHUNK_BYTES }), () => undefined);
  } catch (error) {
    if (Object.hasOwn(error as Error, 'syscall')) throw error;
    throw badData(`it cannot be decompressed: ${(error as Error).message}`);
  }
}

/** snappy-java writes raw blocks with a length prefix, not Snappy's standard framing. */
async function* uncompressSnappy(chunks: AsyncIterable<Uint8Array>) {
  const blocks = new FrameDecoder();
  for await (const chunk of chunks) {
    blocks.push(chunk);
    for (let block = blocks.next(CHUNK_BYTES); block; block = blocks.next(CHUNK_BYTES)) {
      if (block === 'bad') throw badData('a block has an invalid length');
      block.unread(4);
      yield snappy.uncompress(block.buffer()!, CHUNK_BYTES);
    }
  }
}

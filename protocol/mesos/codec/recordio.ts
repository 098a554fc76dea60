/** RecordIO, the framing of Mesos streams: a decimal length, a line feed, then that many bytes. */
import { MesozooError } from '../../core/errors.ts';

const LINE_FEED = 10;
/** Number of digits in the largest 64-bit integer. */
const DIGITS_MAX = 20;

export function toRecord(bytes: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.from(`${bytes.length}\n`), bytes]);
}

/** Reassembles records from arbitrarily split chunks. */
export class RecordReader {
  readonly #bytesMax: number;
  #digits = '';
  #record: Uint8Array | undefined;
  #filled = 0;

  /** `bytesMax` is the maximum size of one record. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Returns the records that this chunk completes. Throws BAD_REQUEST or PAYLOAD_TOO_LARGE, after
   * which the reader is unusable.
   */
  push(chunk: Uint8Array): Uint8Array[] {
    const records: Uint8Array[] = [];
    for (let at = 0; at < chunk.length;) {
      this.#record ??= this.#readLength(chunk[at++]!);
      if (this.#record === undefined) continue;
      const part = chunk.subarray(at, at + this.#record.length - this.#filled);
      this.#record.set(part, this.#filled);
      this.#filled += part.length;
      at += part.length;
      if (this.#filled < this.#record.length) break;
      records.push(this.#record);
      this.#record = undefined;
      this.#filled = 0;
    }
    return records;
  }

  /**
   * Consumes one byte of the length prefix. Returns a buffer for the record once the prefix is
   * complete.
   */
  #readLength(byte: number): Uint8Array | undefined {
    if (byte !== LINE_FEED) this.#digits += String.fromCharCode(byte);
    if (!/^\d+$/.test(this.#digits) || this.#digits.length > DIGITS_MAX)
      throw new MesozooError('BAD_REQUEST', `Failed to decode length '${this.#digits}'`);
    if (byte !== LINE_FEED) return undefined;
    const length = Number(this.#digits);
    if (length > this.#bytesMax)
      throw new MesozooError('PAYLOAD_TOO_LARGE', `A record may have ${this.#bytesMax} bytes`);
    this.#digits = '';
    return Buffer.allocUnsafe(length);
  }
}

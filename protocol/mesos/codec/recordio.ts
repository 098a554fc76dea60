/** RecordIO, the frames of Mesos' streams: a length in decimal digits, a line feed, so many bytes. */
import { MesozooError } from '../../core/errors.ts';

const LINE_FEED = 10;
/** Of the greatest integer of 64 bits. */
const DIGITS_MAX = 20;

export function toRecord(bytes: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.from(`${bytes.length}\n`), bytes]);
}

/** Puts records together from pieces that are cut anywhere. */
export class RecordReader {
  readonly #bytesMax: number;
  #digits = '';
  #record: Uint8Array | undefined;
  #filled = 0;

  /** `bytesMax`: of one record. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The records that this piece completes. Throws BAD_REQUEST or PAYLOAD_TOO_LARGE, and is of no use after that. */
  push(piece: Uint8Array): Uint8Array[] {
    const records: Uint8Array[] = [];
    for (let at = 0; at < piece.length; ) {
      this.#record ??= this.#readLength(piece[at++]!);
      if (this.#record === undefined) continue;
      const part = piece.subarray(at, at + this.#record.length - this.#filled);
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

  /** Room for the record, once its length is whole. */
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

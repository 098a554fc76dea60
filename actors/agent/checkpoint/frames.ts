/**
 * The on-disk framing of a record: magic number, payload length, CRC-32, payload. The magic number
 * lets a reader resynchronize after a corrupt record, and so distinguish corruption from a torn
 * tail, which no valid record follows.
 */
import { crc32 } from 'node:zlib';
import { assert } from '#protocol/core/errors.ts';

/** "mzA1" */
const MAGIC = 0x6d7a4131;
const HEADER_BYTES = 12;
/** Far above the size of a launch record. A larger length indicates corruption. */
const PAYLOAD_BYTES_MAX = 1024 * 1024;

/** The payload must not be empty. */
export function frame(payload: Uint8Array): Uint8Array {
  assert(payload.length > 0, 'a journal record must not be empty');
  // Uses Node's buffer pool: a separate allocation would cost more than encoding a small record.
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + payload.length);
  bytes.writeUInt32BE(MAGIC, 0);
  bytes.writeUInt32BE(payload.length, 4);
  bytes.writeUInt32BE(crc32(payload), 8);
  bytes.set(payload, HEADER_BYTES);
  return bytes;
}

export interface Frames {
  readonly payloads: readonly Uint8Array[];
  /** The end of the last valid record. The rest is a torn tail. */
  readonly end: number;
  /** The bytes before `end` that belong to no valid record. */
  readonly corruptBytes: number;
}

export function readFrames(bytes: Uint8Array): Frames {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const payloads: Uint8Array[] = [];
  let end = 0;
  let corruptBytes = 0;
  for (let offset = 0; offset < bytes.length;) {
    const payload = payloadAt(bytes, view, offset);
    if (payload === undefined) {
      offset++;
      continue;
    }
    payloads.push(payload);
    corruptBytes += offset - end;
    offset += HEADER_BYTES + payload.length;
    end = offset;
  }
  return { payloads, end, corruptBytes };
}

function payloadAt(bytes: Uint8Array, view: DataView, offset: number): Uint8Array | undefined {
  if (offset + HEADER_BYTES > bytes.length || view.getUint32(offset) !== MAGIC) return undefined;
  const length = view.getUint32(offset + 4);
  const start = offset + HEADER_BYTES;
  // A crash may leave zeros after the magic number, which would pass as an empty payload with
  // checksum 0.
  if (length === 0 || length > PAYLOAD_BYTES_MAX || start + length > bytes.length) return undefined;
  const payload = bytes.subarray(start, start + length);
  return crc32(payload) === view.getUint32(offset + 8) ? payload : undefined;
}

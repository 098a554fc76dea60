/** The stream between an agent and a worker: MessagePack, each message after its length in four bytes. */

import { pack } from '#protocol/core/codec.ts';

/** The socket on which a worker listens, in its sandbox. */
export const WORKER_SOCKET = '.mesozoo-worker';
/** Above the largest order and the largest report. */
const FRAME_BYTES_MAX = 2 * 1024 * 1024;
const LENGTH_BYTES = 4;

export function encodeFrame(message: object): Uint8Array {
  const payload = pack(message);
  const frame = Buffer.allocUnsafe(LENGTH_BYTES + payload.length);
  frame.writeUInt32BE(payload.length);
  frame.set(payload, LENGTH_BYTES);
  return frame;
}

export class WorkerFrameReader {
  private chunks: Uint8Array[] = [];
  private bufferedBytes = 0;
  /** What `chunks` must have before the next frame, or else its length, is complete. */
  private neededBytes = LENGTH_BYTES;

  /** Returns the payloads that are complete now, or undefined if a frame is too long. */
  push(chunk: Uint8Array): Uint8Array[] | undefined {
    this.chunks.push(chunk);
    this.bufferedBytes += chunk.length;
    if (this.bufferedBytes < this.neededBytes) return [];
    let rest = this.chunks.length === 1 ? chunk : Buffer.concat(this.chunks);
    const payloads: Uint8Array[] = [];
    for (this.neededBytes = LENGTH_BYTES; rest.length >= LENGTH_BYTES;) {
      const end = LENGTH_BYTES + new DataView(rest.buffer, rest.byteOffset).getUint32(0);
      if (end > FRAME_BYTES_MAX) return undefined;
      if (end > rest.length) {
        this.neededBytes = end;
        break;
      }
      payloads.push(rest.subarray(LENGTH_BYTES, end));
      rest = rest.subarray(end);
    }
    this.chunks = rest.length > 0 ? [rest] : [];
    this.bufferedBytes = rest.length;
    return payloads;
  }
}

/** Counts what a worker writes, before it does: neither a download nor an archive is believed about its size. */
import { MesozooError } from '../../../protocol/core/errors.ts';
import { diskRoom } from '../host/disk-room.ts';

/** Others write to the disk too. */
const LOOK_EACH_BYTES = 256 * 1024;

export type Bytes = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Each method throws PAYLOAD_TOO_LARGE or DISK_FULL. */
export class Budget {
  private readonly directory: string;
  private leftBytes: number;
  private unseenBytes = LOOK_EACH_BYTES;

  constructor(directory: string, bytesMax: number) {
    this.directory = directory;
    this.leftBytes = bytesMax;
  }

  /** So much is announced. */
  expect(bytes: number): void {
    if (bytes > this.leftBytes) throw new MesozooError('PAYLOAD_TOO_LARGE');
    if (this.unseenBytes + bytes < LOOK_EACH_BYTES) return;
    this.unseenBytes = 0;
    if (bytes > diskRoom(this.directory).spareBytes)
      throw new MesozooError(
        'DISK_FULL',
        "the agent's disk has no room for it; make room there, or ask for the disk that it needs",
      );
  }

  take(bytes: number): void {
    this.expect(bytes);
    this.leftBytes -= bytes;
    this.unseenBytes += bytes;
  }

  async *counted(bytes: Bytes): AsyncGenerator<Uint8Array> {
    for await (const chunk of bytes) {
      this.take(chunk.length);
      yield chunk;
    }
  }
}

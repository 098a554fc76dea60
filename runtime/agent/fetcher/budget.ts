/**
 * Limits the bytes that a fetch worker writes. They are counted before each write, because sizes
 * declared by servers and archives are not trusted.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import { measureDiskSpace } from '../host/disk-space.ts';

/** How often free space is checked again, since other processes write to the disk too. */
const SPACE_CHECK_INTERVAL_BYTES = 256 * 1024;

export type Bytes = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Each method throws PAYLOAD_TOO_LARGE or DISK_FULL. */
export class WriteBudget {
  private readonly directory: string;
  private remainingBytes: number;
  private uncheckedBytes = SPACE_CHECK_INTERVAL_BYTES;

  constructor(directory: string, bytesMax: number) {
    this.directory = directory;
    this.remainingBytes = bytesMax;
  }

  /** Checks that a declared size would fit. */
  expect(bytes: number): void {
    if (bytes > this.remainingBytes) throw new MesozooError('PAYLOAD_TOO_LARGE');
    if (this.uncheckedBytes + bytes < SPACE_CHECK_INTERVAL_BYTES) return;
    this.uncheckedBytes = 0;
    if (bytes > measureDiskSpace(this.directory).spareBytes)
      throw new MesozooError(
        'DISK_FULL',
        "the agent's disk has no space for it; free some space there, or request the disk that the task needs",
      );
  }

  charge(bytes: number): void {
    this.expect(bytes);
    this.remainingBytes -= bytes;
    this.uncheckedBytes += bytes;
  }

  async *meter(bytes: Bytes): AsyncGenerator<Uint8Array> {
    for await (const chunk of bytes) {
      this.charge(chunk.length);
      yield chunk;
    }
  }
}

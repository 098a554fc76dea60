/** Connects an input source to one channel after another, and repeats its last bytes to each. */
import { NULL_PIPE } from '#actors/ports/exec.ts';
import type { ByteChannel } from '#actors/shared/byte-channel.ts';
import type { InputSource } from '../../core/context.ts';

export class ReplayedInput {
  /** The offset of the first byte that can be repeated. */
  firstOffset = 0;
  hasEnded = false;
  channel: ByteChannel | undefined;
  private readonly source: InputSource;
  private readonly bytesMax: number;
  private readonly kept: Uint8Array[] = [];
  private keptBytes = 0;

  constructor(source: InputSource, bytesMax: number) {
    this.source = source;
    this.bytesMax = bytesMax;
  }

  connect(channel: ByteChannel): void {
    const { source } = this;
    const hasStarted = this.channel !== undefined;
    this.channel = channel;
    channel.pipe = { ...NULL_PIPE, pause: () => source.pause(), resume: () => source.resume() };
    if (hasStarted) source.resume();
    for (const bytes of this.kept) channel.handlers.data(bytes);
    if (this.hasEnded) channel.handlers.ended();
    if (hasStarted) return;
    source.start({
      data: (bytes) => {
        this.keep(bytes);
        this.channel!.handlers.data(bytes);
      },
      ended: () => {
        this.hasEnded = true;
        this.channel!.handlers.ended();
      },
    });
  }

  private keep(bytes: Uint8Array): void {
    this.kept.push(bytes);
    this.keptBytes += bytes.length;
    while (this.keptBytes > this.bytesMax) {
      const { length } = this.kept.shift()!;
      this.keptBytes -= length;
      this.firstOffset += length;
    }
  }
}

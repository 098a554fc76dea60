/** The agent's end of a relay. ../wrapper/connection.pl is the other, and describes the frames. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { getSystemErrorName } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';

const HEADER_BYTES = 4;

/** Emits `connect` when the relay has reached the server. Writes wait until then. */
export class RelayedSocket extends Duplex {
  private readonly connected = Promise.withResolvers<Socket>();
  private relay: Socket | undefined;
  /** The bytes of the next frame's header that have arrived. */
  private header: Buffer = Buffer.alloc(0);
  private remainingFrameBytes = 0;
  private hasServerEnded = false;

  constructor(starting: Promise<Socket>) {
    super();
    starting.then(
      (relay) => this.awaitFirstLine(relay),
      (error) => this.destroy(error),
    );
  }

  override _read(): void {
    this.relay?.resume();
  }

  override _write(chunk: Buffer, _: BufferEncoding, done: (error?: Error | null) => void): void {
    // An empty frame would be the end.
    if (chunk.length === 0) done();
    else
      void this.connected.promise.then((relay) => {
        relay.cork();
        relay.write(encodeHeader(chunk.length));
        relay.write(chunk, done);
        relay.uncork();
      });
  }

  override _final(done: (error?: Error | null) => void): void {
    void this.connected.promise.then((relay) => relay.write(encodeHeader(0), done));
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.relay?.destroy();
    done(error);
  }

  private awaitFirstLine(relay: Socket): void {
    this.relay = relay;
    // The caller has given up while the relay was starting, for example at the timeout of a check.
    if (this.destroyed) relay.destroy();
    relay.allowHalfOpen = true;
    const onEarlyEnd = () => this.fail('failed its relay process was killed');
    relay.on('end', onEarlyEnd).on('error', (error) => this.destroy(error));
    // The line arrives in a single write, but the server's first bytes may be behind it.
    relay.once('data', (bytes: Buffer) => {
      const line = bytes.toString('utf8', 0, bytes.indexOf('\n'));
      if (line !== 'connected') return this.fail(line);
      relay.off('end', onEarlyEnd).on('end', () => this.handleRelayEnd());
      relay.on('data', (chunk: Buffer) => this.readFrames(chunk));
      this.connected.resolve(relay);
      this.emit('connect');
      this.readFrames(bytes.subarray(line.length + 1));
    });
  }

  private readFrames(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;) {
      const isHeader = this.remainingFrameBytes === 0;
      const wanted = isHeader ? HEADER_BYTES - this.header.length : this.remainingFrameBytes;
      const part = chunk.subarray(at, at + wanted);
      at += part.length;
      if (isHeader) this.readHeader(part);
      else {
        this.remainingFrameBytes -= part.length;
        if (!this.push(part)) this.relay!.pause();
      }
    }
  }

  private readHeader(part: Buffer): void {
    this.header = Buffer.concat([this.header, part]);
    if (this.header.length < HEADER_BYTES) return;
    this.remainingFrameBytes = this.header.readUInt32BE();
    this.header = Buffer.alloc(0);
    this.hasServerEnded = this.remainingFrameBytes === 0;
    if (this.hasServerEnded) this.push(null);
  }

  /** After the server's end, only a write shows that the relay has gone. */
  private handleRelayEnd(): void {
    if (!this.hasServerEnded)
      this.destroy(Object.assign(new Error('ECONNRESET'), { code: 'ECONNRESET' }));
  }

  private fail(line: string): void {
    const [, errno] = /^refused ([1-9]\d*)$/.exec(line) ?? [];
    const code = errno && getSystemErrorName(-Number(errno));
    this.destroy(
      code
        ? Object.assign(new Error(code), { code })
        : new MesozooError('LAUNCH_FAILED', line.replace('failed ', '')),
    );
  }
}

function encodeHeader(length: number): Buffer {
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  header.writeUInt32BE(length);
  return header;
}

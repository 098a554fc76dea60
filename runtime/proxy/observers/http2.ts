/** Observes the streams of cleartext HTTP/2. It decodes no headers. */
import { type Activity, FrameReader, type Observer } from './observer.ts';

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const HEADER_BYTES = 9;
const types = { data: 0, headers: 1, reset: 3, pushPromise: 5, goAway: 7, continuation: 9 };
const flags = { endStream: 1, endHeaders: 4, padded: 8 };
/** No error, and the highest stream id, so that calls on their way are not refused (RFC 9113, 6.8). */
const GO_AWAY = Buffer.from('000008070000000000' + '7fffffff' + '00000000', 'hex');
const STREAM_ID_BYTES = 4;
const STREAMS_MAX = 10_000;

type Sender = 'client' | 'server';

export function isHttp2(firstChunk: Buffer): boolean {
  return firstChunk.toString('latin1', 0, PREFACE.length) === PREFACE;
}

export class Http2Observer implements Observer {
  private readonly client = new FrameReader((bytes) => this.readFrame('client', bytes));
  private readonly server = new FrameReader((bytes) => this.readFrame('server', bytes));
  /** The ids of the streams that each side has yet to end. */
  private readonly openStreams = { client: new Set<number>(), server: new Set<number>() };
  private hasUntrackedStreams = false;
  private lastStreamId = 0;
  private hasPreface = false;
  /** False before the server's first frame and within a header block, where no other frame may go. */
  private mayInsertFrame = false;
  private hasGoneAway = false;

  /** After an upgrade from HTTP/1, the request that asked for it is stream 1. */
  constructor(isUpgrade = false) {
    if (isUpgrade) this.openStream('server', 1);
  }

  onClientData(chunk: Buffer): void {
    this.client.read(chunk);
  }

  onServerData(chunk: Buffer): void {
    this.server.read(chunk);
  }

  getActivity(): Activity {
    const { client, server } = this.openStreams;
    if (client.size > 0 || server.size > 0 || this.hasUntrackedStreams) return 'busy';
    const isBetweenFrames = this.client.isBetweenFrames && this.server.isBetweenFrames;
    return isBetweenFrames && this.mayInsertFrame ? 'lasting' : 'busy';
  }

  takeGoAway(): Buffer | undefined {
    if (this.hasGoneAway || !this.mayInsertFrame || !this.server.isBetweenFrames) return undefined;
    this.hasGoneAway = true;
    return GO_AWAY;
  }

  private readFrame(sender: Sender, bytes: Buffer): number | undefined {
    if (sender === 'client' && !this.hasPreface) {
      this.hasPreface = true;
      return PREFACE.length;
    }
    if (bytes.length < HEADER_BYTES) return undefined;
    const [length, type, bits] = [bytes.readUIntBE(0, 3), bytes[3]!, bytes[4]!];
    const id = readStreamId(bytes, 5);
    if (type === types.pushPromise) {
      const promisedAt = HEADER_BYTES + (bits & flags.padded ? 1 : 0);
      if (bytes.length < promisedAt + STREAM_ID_BYTES) return undefined;
      this.openStream('server', readStreamId(bytes, promisedAt));
    }
    if (sender === 'server') {
      const hasHeaders = [types.headers, types.pushPromise, types.continuation].includes(type);
      this.mayInsertFrame = !hasHeaders || (bits & flags.endHeaders) !== 0;
      this.hasGoneAway ||= type === types.goAway;
    } else if (type === types.headers && id > this.lastStreamId) {
      this.lastStreamId = id;
      this.openStream('client', id);
      this.openStream('server', id);
    }
    const mayEndStream = type === types.data || type === types.headers;
    if (mayEndStream && bits & flags.endStream) this.openStreams[sender].delete(id);
    if (type === types.reset) {
      this.openStreams.client.delete(id);
      this.openStreams.server.delete(id);
    }
    return HEADER_BYTES + length;
  }

  private openStream(sender: Sender, id: number): void {
    const streams = this.openStreams[sender];
    if (streams.size < STREAMS_MAX) streams.add(id);
    else this.hasUntrackedStreams = true;
  }
}

/** The highest bit is reserved. */
function readStreamId(bytes: Buffer, at: number): number {
  return bytes.readUInt32BE(at) & 0x7fff_ffff;
}

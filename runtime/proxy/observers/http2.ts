/** Observes the streams of cleartext HTTP/2. It knows gRPC by its messages, and decodes no headers. */
import { type Activity, FrameReader, type Observer } from './observer.ts';

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const HEADER_BYTES = 9;
const types = { data: 0, headers: 1, reset: 3, pushPromise: 5, goAway: 7, continuation: 9 };
const flags = { endStream: 1, endHeaders: 4 };
/** No error, and the highest stream id, so that calls on their way are not refused (RFC 9113, 6.8). */
const GO_AWAY = Buffer.from('000008070000000000' + '7fffffff' + '00000000', 'hex');
const GRPC_PREFIX_BYTES = 5;
/** A unary call ends its side directly after its message, but perhaps in another packet. */
const STREAMING_AFTER_MS = 500;
/** A stream that carries this much within `TRANSFER_MS` is an upload or a download, and will end. */
const TRANSFER_BYTES = 64 * 1024;
const TRANSFER_MS = 3000;
const STREAMS_MAX = 10_000;

/** One direction of a stream. */
interface Side {
  isEnded: boolean;
  /** What is missing of the current gRPC message. */
  missingBytes: number;
  /** When the first gRPC message was complete. */
  messageMs?: number;
}

interface Stream {
  readonly startMs: number;
  readonly client: Side;
  readonly server: Side;
  /** Undefined until the client has sent data. */
  isGrpc?: boolean;
  /** The data in both directions since `sinceMs`. */
  recent?: { readonly sinceMs: number; bytes: number };
  /** When `recent` last reached `TRANSFER_BYTES`. */
  transferMs?: number;
}

export function isHttp2(firstChunk: Buffer): boolean {
  return firstChunk.toString('latin1', 0, PREFACE.length) === PREFACE;
}

export class Http2Observer implements Observer {
  private readonly client = new FrameReader((bytes) => this.readFrame('client', bytes));
  private readonly server = new FrameReader((bytes) => this.readFrame('server', bytes));
  /** The streams that the server has not ended, by id. */
  private readonly streams = new Map<number, Stream>();
  private lastStreamId = 0;
  private hasPreface = false;
  /** False before the server's first frame and within a header block, where no other frame may go. */
  private mayInsertFrame = false;
  private hasGoneAway = false;

  /** After an upgrade from HTTP/1, the request that asked for it is stream 1. */
  constructor(isUpgrade = false) {
    if (isUpgrade) this.openStream(1).client.isEnded = true;
  }

  onClientData(chunk: Buffer): void {
    this.client.read(chunk);
  }

  onServerData(chunk: Buffer): void {
    this.server.read(chunk);
  }

  getActivity(): Activity {
    const isLasting = this.server.isBetweenFrames && this.streams.values().every(isStreaming);
    return isLasting ? 'lasting' : 'busy';
  }

  takeGoAway(): Buffer | undefined {
    if (this.hasGoneAway || !this.mayInsertFrame || !this.server.isBetweenFrames) return undefined;
    this.hasGoneAway = true;
    return GO_AWAY;
  }

  private readFrame(sender: 'client' | 'server', bytes: Buffer): number | undefined {
    if (sender === 'client' && !this.hasPreface) {
      this.hasPreface = true;
      return PREFACE.length;
    }
    if (bytes.length < HEADER_BYTES) return undefined;
    const [length, type, bits] = [bytes.readUIntBE(0, 3), bytes[3]!, bytes[4]!];
    const prefixEnd = HEADER_BYTES + Math.min(length, GRPC_PREFIX_BYTES);
    if (type === types.data && bytes.length < prefixEnd) return undefined;
    const id = bytes.readUInt32BE(5);
    if (sender === 'server') {
      const hasHeaders = [types.headers, types.pushPromise, types.continuation].includes(type);
      this.mayInsertFrame = !hasHeaders || (bits & flags.endHeaders) !== 0;
      this.hasGoneAway ||= type === types.goAway;
    } else if (type === types.headers && id > this.lastStreamId) this.openStream(id);
    const stream = this.streams.get(id);
    if (stream === undefined) return HEADER_BYTES + length;
    if (type === types.data && length > 0)
      readData(stream, stream[sender], length, bytes.subarray(HEADER_BYTES, prefixEnd));
    if (type <= types.headers && bits & flags.endStream) stream[sender].isEnded = true;
    if (type === types.reset || stream.server.isEnded) this.streams.delete(id);
    return HEADER_BYTES + length;
  }

  private openStream(id: number): Stream {
    const createSide = () => ({ isEnded: false, missingBytes: 0 });
    const stream = { startMs: performance.now(), client: createSide(), server: createSide() };
    this.lastStreamId = id;
    if (this.streams.size < STREAMS_MAX) this.streams.set(id, stream);
    return stream;
  }
}

/** A gRPC message begins with a flag of 0 or 1 and its length, and usually begins a frame. */
function readData(stream: Stream, side: Side, length: number, prefix: Buffer): void {
  if (side.missingBytes === 0) {
    const hasPrefix = prefix.length === GRPC_PREFIX_BYTES && prefix[0]! <= 1;
    side.missingBytes = hasPrefix ? GRPC_PREFIX_BYTES + prefix.readUInt32BE(1) : 0;
    if (side === stream.client) stream.isGrpc ??= side.missingBytes >= length;
  }
  side.missingBytes = Math.max(0, side.missingBytes - length);
  const nowMs = performance.now();
  if (side.missingBytes === 0) side.messageMs ??= nowMs;
  if (stream.recent === undefined || nowMs - stream.recent.sinceMs > TRANSFER_MS)
    stream.recent = { sinceMs: nowMs, bytes: 0 };
  stream.recent.bytes += length;
  if (stream.recent.bytes < TRANSFER_BYTES) return;
  stream.recent = undefined;
  stream.transferMs = nowMs;
}

/** Whether a side has stayed open after a whole message, or the client's without any. */
function isStreaming({ startMs, isGrpc, client, server, transferMs }: Stream): boolean {
  if (transferMs !== undefined && performance.now() - transferMs <= TRANSFER_MS) return false;
  const isOld = (atMs = Infinity) => performance.now() - atMs > STREAMING_AFTER_MS;
  if (isGrpc === undefined) return !client.isEnded && isOld(startMs);
  return isGrpc && (isOld(server.messageMs) || (!client.isEnded && isOld(client.messageMs)));
}

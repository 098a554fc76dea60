/**
 * A ZooKeeper session that keeps a fixed number of requests in flight and reports the latency of
 * each reply.
 */
import { connect, type Socket } from 'node:net';
import {
  connectFrame,
  errorOf,
  FrameCutter,
  pingFrame,
  type Template,
  writeNumber,
  XID_AT,
  xidOf,
} from './frames.ts';

export interface Server {
  readonly host: string;
  readonly port: number;
  /** The client's address. A server accepts only 60 connections from each. */
  readonly localAddress?: string;
}

/** `nowMs` is monotonic time. `error` is the ZooKeeper error code, or 0 for success. */
export type Replied = (nowMs: number, latencyMs: number, error: number) => void;

export const SESSION_TIMEOUT_MS = 30_000;
const PING = pingFrame();

/** Rejects if the server refuses or closes the connection, or the handshake times out. */
export function openConnection(
  server: Server,
  waitMs = 10_000,
  sessionTimeoutMs = SESSION_TIMEOUT_MS,
): Promise<LoadConnection> {
  return new Promise((resolve, reject) => {
    const where = `${server.host}:${server.port}`;
    const socket = connect({ ...server, noDelay: true });
    const fail = (why: string) => {
      socket.destroy();
      clearTimeout(timer);
      reject(new Error(`${where}: ${why}`));
    };
    const timer = setTimeout(() => fail('handshake timed out'), waitMs);
    const cutter = new FrameCutter();
    const failed = (error: Error) => fail(error.message);
    const closed = () => fail('connection closed during the handshake');
    const greeted = (chunk: Buffer) =>
      cutter.push(chunk, () => {
        clearTimeout(timer);
        socket.off('data', greeted).off('error', failed).off('close', closed);
        resolve(new LoadConnection(socket, where));
      });
    socket.on('data', greeted).on('error', failed).on('close', closed);
    socket.once('connect', () => socket.write(connectFrame(sessionTimeoutMs)));
  });
}

export class LoadConnection {
  private readonly cutter = new FrameCutter();
  /**
   * Send times of the requests in flight, in a ring indexed by xid. Replies arrive in xid order.
   */
  private sentAt = new Float64Array(1);
  private nextXid = 1;
  private awaitedXid = 1;
  private replied: Replied = () => undefined;
  private more: (() => Template) | undefined;
  private isPaced = false;
  private drained: (() => void) | undefined;
  /** The error that broke the connection, or undefined while it is usable. */
  broken: Error | undefined;
  onBroken: ((error: Error) => void) | undefined;
  /** The size of the last reply, with its length prefix. */
  lastReplyBytes = 0;
  /** Whether requests that are ready together are sent with a single socket write. */
  isBatching = true;

  private readonly socket: Socket;
  private readonly where: string;

  constructor(socket: Socket, where: string) {
    this.socket = socket;
    this.where = where;
    socket.on('data', (chunk: Buffer) => this.received(chunk));
    socket.on('error', (error) => this.break(error.message));
    socket.on('close', () => this.break('closed by the server'));
  }

  /**
   * Keeps `outstanding` requests in flight until `stop`. Throws if requests are already in flight.
   */
  start(outstanding: number, next: () => Template, replied: Replied): void {
    this.startPaced(outstanding, next, replied);
    this.isPaced = false;
    this.send(outstanding);
  }

  /** Like `start`, but only the caller calls `send`, and keeps to `outstandingMax`. */
  startPaced(outstandingMax: number, next: () => Template, replied: Replied): void {
    if (this.outstanding > 0) throw new Error('the connection is busy');
    this.sentAt = new Float64Array(outstandingMax);
    this.replied = replied;
    this.more = next;
    this.isPaced = true;
  }

  ping(): void {
    if (this.broken === undefined) this.socket.write(PING);
  }

  /** Stops sending. Resolves when all replies have arrived or the connection breaks. */
  stop(): Promise<void> {
    this.more = undefined;
    return new Promise((resolve) => {
      if (this.outstanding === 0 || this.broken !== undefined) resolve();
      else this.drained = resolve;
    });
  }

  /**
   * Sends a single request and returns its error code. Rejects if the connection breaks or the
   * request times out.
   */
  async request(template: Template, waitMs = 10_000): Promise<number> {
    let code: number | undefined;
    let timer: NodeJS.Timeout | undefined;
    this.start(
      1,
      () => template,
      (_now, _latency, error) => {
        code = error;
      },
    );
    const late = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, waitMs);
    });
    await Promise.race([this.stop(), late]);
    clearTimeout(timer);
    if (code === undefined) throw this.broken ?? new Error(`${this.where}: request timed out`);
    return code;
  }

  close(): void {
    this.more = undefined;
    this.socket.removeAllListeners('close').destroy();
  }

  private get outstanding(): number {
    return this.nextXid - this.awaitedXid;
  }

  private received(chunk: Buffer): void {
    const now = performance.now();
    let answered = 0;
    this.cutter.push(chunk, (bytes, start, end) => {
      const xid = xidOf(bytes, start);
      // Pings and watch events have negative xids.
      if (xid < 0) return;
      if (xid !== this.awaitedXid) {
        this.break(`received a reply with xid ${xid}; expected ${this.awaitedXid}`);
        return;
      }
      const sentAt = this.sentAt[xid % this.sentAt.length] ?? now;
      this.awaitedXid += 1;
      answered += 1;
      this.lastReplyBytes = end - start;
      this.replied(now, now - sentAt, errorOf(bytes, start));
    });
    if (answered > 0 && !this.isPaced) this.send(answered);
    if (this.outstanding === 0) this.settle();
  }

  /** Sends `count` requests, with a single socket write if batching is on. */
  send(count: number): void {
    if (this.more === undefined || this.broken !== undefined) return;
    const templates: Template[] = [];
    let size = 0;
    for (let index = 0; index < count; index++) {
      const template = this.more();
      templates.push(template);
      size += template.bytes.length;
    }
    const batch = Buffer.allocUnsafe(size);
    const now = performance.now();
    let at = 0;
    for (const { bytes, number } of templates) {
      batch.set(bytes, at);
      batch.writeInt32BE(this.nextXid, at + XID_AT);
      if (number !== undefined) writeNumber(batch, at + number.lastDigitAt, number.next());
      this.sentAt[this.nextXid % this.sentAt.length] = now;
      this.nextXid += 1;
      if (!this.isBatching) this.socket.write(batch.subarray(at, at + bytes.length));
      at += bytes.length;
    }
    if (this.isBatching) this.socket.write(batch);
  }

  private break(why: string): void {
    this.broken ??= new Error(`${this.where}: ${why}`);
    this.onBroken?.(this.broken);
    this.socket.destroy();
    this.settle();
  }

  private settle(): void {
    this.drained?.();
    this.drained = undefined;
  }
}

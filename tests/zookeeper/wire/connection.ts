/**
 * A raw TCP connection that speaks ZooKeeper's protocol. Delivers replies, notifications and the
 * close in order of arrival. It does not ping, reconnect or validate anything.
 */
import { connect, type Socket } from 'node:net';
import { frame, JuteReader, JuteWriter } from './jute.ts';
import type { Request } from './requests.ts';

export interface Address {
  readonly host: string;
  readonly port: number;
}

export interface ConnectRequest {
  readonly protocolVersion?: number;
  readonly lastZxidSeen?: bigint;
  readonly timeoutMs?: number;
  readonly sessionId?: bigint;
  readonly password?: Buffer;
  /** If absent, the field is omitted from the record, as old clients do. */
  readonly readOnly?: boolean;
}

export interface ConnectResponse {
  readonly protocolVersion: number;
  readonly timeoutMs: number;
  readonly sessionId: bigint;
  readonly password: Buffer;
  /** Undefined if the record omits the field. */
  readonly readOnly: boolean | undefined;
}

export type Incoming =
  | { readonly kind: 'welcome'; readonly welcome: ConnectResponse }
  | {
      readonly kind: 'reply';
      /** Undefined if no request was pending. */
      readonly request: Request | undefined;
      readonly expectedXid: number | undefined;
      readonly xid: number;
      readonly zxid: bigint;
      readonly error: number;
      readonly body: unknown;
      readonly bytesLeft: number;
    }
  | {
      readonly kind: 'event';
      readonly zxid: bigint;
      readonly type: number;
      readonly state: number;
      readonly path: string | null;
    }
  /** A frame that could not be decoded. */
  | { readonly kind: 'garbled'; readonly reason: string; readonly payload: Buffer }
  | { readonly kind: 'closed' };

/** Nothing arrived in time, and the connection is still open. */
export class ReceiveTimeoutError extends Error {}

const PASSWORD_BYTES = 16;
const NOTIFICATION_XID = -1;

export class WireConnection {
  readonly #socket: Socket;
  readonly #pending: { request: Request; xid: number }[] = [];
  readonly #received: Incoming[] = [];
  #buffer: Buffer = Buffer.alloc(0);
  #wake: () => void = () => undefined;
  #hasConnectResponse = false;
  #lastXid = 0;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (bytes: Buffer) => this.#receive(bytes));
    // A reset needs no handling of its own, because 'close' follows.
    socket.on('error', () => undefined);
    socket.on('close', () => this.#deliver({ kind: 'closed' }));
  }

  static open(address: Address): Promise<WireConnection> {
    return WireConnection.over(connect(address.port, address.host), 'connect');
  }

  /** Wraps a socket once it has emitted `readyEvent`. */
  static over(socket: Socket, readyEvent: 'connect' | 'secureConnect'): Promise<WireConnection> {
    socket.setNoDelay(true);
    return new Promise((resolve, reject) => {
      socket.once('error', reject);
      socket.once(readyEvent, () => {
        socket.off('error', reject);
        resolve(new WireConnection(socket));
      });
    });
  }

  sendConnectRequest(request: ConnectRequest = {}): void {
    const writer = new JuteWriter()
      .int(request.protocolVersion ?? 0)
      .long(request.lastZxidSeen ?? 0n)
      .int(request.timeoutMs ?? 10_000)
      .long(request.sessionId ?? 0n)
      .buffer(request.password ?? Buffer.alloc(PASSWORD_BYTES));
    if (request.readOnly !== undefined) writer.bool(request.readOnly);
    this.sendBytes(frame(writer.bytes()));
  }

  /** Sends the requests in one write, so that the server receives them together. */
  send(...requests: readonly Request[]): void {
    this.sendBytes(Buffer.concat(requests.map((request) => this.#encode(request))));
  }

  sendBytes(bytes: Buffer): void {
    this.#socket.write(bytes);
  }

  /**
   * Returns the next incoming message. Rejects with `ReceiveTimeoutError` if none arrives in time.
   */
  async next(timeoutMs: number): Promise<Incoming> {
    const deadlineMs = performance.now() + timeoutMs;
    for (;;) {
      const incoming = this.#received.shift();
      if (incoming) return incoming;
      const remainingMs = deadlineMs - performance.now();
      if (remainingMs <= 0)
        throw new ReceiveTimeoutError(`nothing received within ${timeoutMs} ms`);
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, remainingMs);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
  }

  /** Returns the next `count` messages, or fewer if the last of them is the close. */
  async take(count: number, timeoutMs: number): Promise<Incoming[]> {
    const taken: Incoming[] = [];
    while (taken.length < count && taken.at(-1)?.kind !== 'closed')
      taken.push(await this.next(timeoutMs));
    return taken;
  }

  /** Closes the socket without closing the session. */
  drop(): void {
    this.#socket.destroy();
  }

  #encode(request: Request): Buffer {
    const xid = request.xid ?? ++this.#lastXid;
    this.#pending.push({ request, xid });
    return frame(new JuteWriter().int(xid).int(request.opcode).raw(request.body).bytes());
  }

  #receive(bytes: Buffer): void {
    this.#buffer = Buffer.concat([this.#buffer, bytes]);
    while (this.#buffer.length >= 4) {
      const end = 4 + this.#buffer.readInt32BE();
      if (this.#buffer.length < end) return;
      const payload = this.#buffer.subarray(4, end);
      this.#buffer = this.#buffer.subarray(end);
      this.#deliver(this.#decodeFrame(payload));
    }
  }

  #decodeFrame(payload: Buffer): Incoming {
    try {
      return this.#read(new JuteReader(payload));
    } catch (error) {
      return { kind: 'garbled', reason: String(error), payload };
    }
  }

  #read(reader: JuteReader): Incoming {
    if (!this.#hasConnectResponse) {
      this.#hasConnectResponse = true;
      return { kind: 'welcome', welcome: readConnectResponse(reader) };
    }
    const xid = reader.int();
    const zxid = reader.long();
    const error = reader.int();
    if (xid === NOTIFICATION_XID)
      return {
        kind: 'event',
        zxid,
        type: reader.int(),
        state: reader.int(),
        path: reader.string(),
      };
    const pending = this.#removePending(xid);
    const body = error === 0 ? pending?.request.read(reader) : undefined;
    return {
      kind: 'reply',
      request: pending?.request,
      expectedXid: pending?.xid,
      xid,
      zxid,
      error,
      body,
      bytesLeft: reader.left,
    };
  }

  /**
   * Removes the pending request with this xid. A reply with an unknown xid is matched to the oldest
   * request.
   */
  #removePending(xid: number): { request: Request; xid: number } | undefined {
    const index = this.#pending.findIndex((pending) => pending.xid === xid);
    return this.#pending.splice(Math.max(index, 0), 1)[0];
  }

  #deliver(incoming: Incoming): void {
    this.#received.push(incoming);
    this.#wake();
  }
}

function readConnectResponse(reader: JuteReader): ConnectResponse {
  return {
    protocolVersion: reader.int(),
    timeoutMs: reader.int(),
    sessionId: reader.long(),
    password: reader.buffer() ?? Buffer.alloc(0),
    readOnly: reader.left > 0 ? reader.bool() : undefined,
  };
}

/**
 * The keep-alive connections to one instance. Node's own pool copies its options, looks up the
 * origin and resets a timer several times for each request (decision 131).
 */
import { Agent, type ClientRequest, type IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { connectUpstream } from './sockets.ts';

/**
 * Below the keep-alive timeouts of common servers. A POST that meets a closing connection could not
 * be retried.
 */
const IDLE_MS = 1000;
/** The `Keep-Alive` header of a server that may close its connection within IDLE_MS. */
const SHORT_KEEP_ALIVE = /^timeout=[01](?!\d)/;
const IDLE_CONNECTIONS_MAX = 256;

interface Connection {
  readonly socket: Socket;
  /** Monotonic time. Infinity while the connection is in use. */
  expiresAtMs: number;
  isReusable: boolean;
}

export class ConnectionPool extends Agent {
  private readonly address: string;
  private readonly port: number;
  /** Oldest first. The instance may have closed some of them. */
  private readonly idle: Connection[] = [];
  private expiryTimer: NodeJS.Timeout | undefined;
  private isDestroyed = false;

  constructor(address: string, port: number) {
    super({ keepAlive: true });
    this.address = address;
    this.port = port;
  }

  /** `http.request` calls this. The socket emits `free` when it could carry another request. */
  addRequest(request: ClientRequest): void {
    const pooled = this.takeIdle();
    const connection = pooled ?? this.connect();
    request.reusedSocket = pooled !== undefined;
    request.on('response', ({ headers }: IncomingMessage) => {
      if (SHORT_KEEP_ALIVE.test(String(headers['keep-alive']))) connection.isReusable = false;
    });
    request.onSocket(connection.socket);
  }

  closeIdleConnections(): void {
    for (const { socket } of this.idle.splice(0)) socket.destroy();
  }

  /** A connection that is in use closes after its response. */
  override destroy(): void {
    this.isDestroyed = true;
    this.closeIdleConnections();
  }

  /** Takes the newest connection, so that those left over from a burst expire. */
  private takeIdle(): Connection | undefined {
    while (this.idle.length > 0) {
      const connection = this.idle.pop()!;
      connection.expiresAtMs = Infinity;
      if (connection.socket.writable) return connection;
    }
    return undefined;
  }

  private connect(): Connection {
    const socket = connectUpstream(this.address, this.port, false);
    const connection = { socket, expiresAtMs: Infinity, isReusable: true };
    // Bytes that no request has asked for could pass for the next client's response.
    socket.on('data', () => {
      if (isIdle(connection)) socket.destroy();
      // The parser leaves after the response, which can be long before the request has ended.
      else if (socket.listenerCount('data') === 1) connection.isReusable = false;
    });
    // A request reports its own errors, and an idle connection that has failed is not taken.
    socket.on('error', () => undefined).on('free', () => this.release(connection));
    return connection;
  }

  private release(connection: Connection): void {
    const { socket } = connection;
    // After a repeated `free`, two requests would share the connection.
    if (isIdle(connection)) connection.isReusable = false;
    const isReusable = connection.isReusable && !socket.connecting && socket.readableLength === 0;
    if (!isReusable || this.isDestroyed || this.idle.length >= IDLE_CONNECTIONS_MAX) {
      socket.destroy();
      return;
    }
    connection.expiresAtMs = performance.now() + IDLE_MS;
    this.idle.push(connection);
    if (this.expiryTimer === undefined) this.closeExpired();
  }

  /** Runs again when the next connection expires. */
  private closeExpired(): void {
    const { idle } = this;
    const nowMs = performance.now();
    while (idle[0] !== undefined && idle[0].expiresAtMs <= nowMs) idle.shift()!.socket.destroy();
    this.expiryTimer =
      idle[0] && setTimeout(() => this.closeExpired(), idle[0].expiresAtMs - nowMs).unref();
  }
}

function isIdle({ expiresAtMs }: Connection): boolean {
  return expiresAtMs !== Infinity;
}

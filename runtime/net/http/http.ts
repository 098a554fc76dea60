/** Implements the `Http` port with Node's HTTP server. */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Http, HttpAddress, HttpRequest, HttpUpload } from '#actors/ports/actor.ts';
import { limits } from '#protocol/core/limits.ts';
import { openFilesMax } from '../../process/process-info.ts';
import { getTcpEnds } from '../tcp-ends.ts';
import { ARRIVAL_TIMEOUT_MS, type Budgets, Exchange } from './exchange.ts';
import { validateFetchMetadata, validateHostAndOrigin } from './guard.ts';
import { ConnectionLimiter, MemoryBudget, TurnLimiter } from './limits.ts';
import { acceptTls, type HttpTls } from './tls-port.ts';

const HEADER_BYTES_MAX = 16 * 1024;
/** About ten milliseconds of work. */
const REQUESTS_PER_TURN = 128;

const serverOptions = {
  maxHeaderSize: HEADER_BYTES_MAX,
  // No timeouts: frameworks treat any closed connection as a failure, even an unused one, and
  // uploads can last for hours.
  keepAliveTimeout: 0,
  headersTimeout: 0,
  requestTimeout: 0,
  // Instead, TCP keepalive detects clients whose hosts are gone.
  keepAlive: true,
  keepAliveInitialDelay: 60_000,
  requireHostHeader: false,
};

type Handler = Parameters<Http['listen']>[1];
export type HttpLimits = Readonly<
  Record<'httpConnections' | 'httpArrivingBytes' | 'httpUnreadBytes', number>
>;

/**
 * Receives the WebSocket upgrades for the paths that it accepts. It must check Host and Origin
 * itself.
 */
export interface WebSockets {
  accepts(path: string): boolean;
  open(request: IncomingMessage, socket: Socket, head: Buffer): void;
}

export interface NodeHttp extends Http {
  listen(
    address: HttpAddress,
    handler: Handler,
    failed: (reason: string) => void,
    webSockets?: WebSockets,
  ): { close(): void };
  close(): void;
}

/** The limits apply to all listeners together. `close` also closes `tls`. */
export function openHttp(tls?: HttpTls, httpLimits: HttpLimits = limits): NodeHttp {
  const closers = new Set<() => void>();
  const clients = new ClientManager(httpLimits);
  return {
    listen(address, handler, failed, webSockets) {
      const server = clients.createHttpServer(address, handler, webSockets);
      const closePending = tls && acceptTls(server, tls, clients.connections);
      server.on('error', (error) => failed(error.message));
      server.listen({ host: address.host, port: address.port, backlog: limits.httpConnections });
      const close = () => {
        closers.delete(close);
        server.close();
        closePending?.();
        server.closeAllConnections();
      };
      closers.add(close);
      return { close };
    },
    close() {
      tls?.close();
      for (const close of closers) close();
    },
  };
}

class ClientManager {
  readonly connections: ConnectionLimiter;
  private readonly budgets: Budgets;
  private readonly turns = new TurnLimiter(REQUESTS_PER_TURN);
  private readonly haveSentRequest = new WeakSet<Socket>();

  constructor({ httpConnections, httpArrivingBytes, httpUnreadBytes }: HttpLimits) {
    // The other half of the file descriptors is reserved for the process's own work.
    this.connections = new ConnectionLimiter(
      // `openFilesMax` returns 0 if the process has no limit.
      Math.min(httpConnections, openFilesMax() / 2 || Infinity),
    );
    this.budgets = {
      arriving: new MemoryBudget(httpArrivingBytes),
      unread: new MemoryBudget(httpUnreadBytes),
    };
  }

  createHttpServer(address: HttpAddress, handler: Handler, webSockets?: WebSockets): Server {
    const receive = (request: IncomingMessage, response: ServerResponse) =>
      this.scheduleRequest(request, response, () =>
        this.receive(address, handler, request, response),
      );
    // Java's client sends an Upgrade header for HTTP/2, and expects a normal response.
    const shouldUpgradeCallback = ({ headers, url = '' }: IncomingMessage) =>
      headers.upgrade?.toLowerCase() === 'websocket' &&
      webSockets?.accepts(url.split('?')[0]!) === true;
    return createServer({ ...serverOptions, shouldUpgradeCallback }, receive)
      .on('checkContinue', receive)
      .on('upgrade', (request, _, head) => {
        const { socket } = request;
        // Node has removed its error handler, and a connection reset must not crash the process.
        socket.on('error', () => socket.destroy());
        this.haveSentRequest.add(socket);
        this.connections.setActivity(socket, 'answering');
        webSockets!.open(request, socket, head);
      })
      .on('connection', (socket) => this.admit(socket));
  }

  private admit(socket: Socket): void {
    const { connections, budgets, turns, haveSentRequest } = this;
    connections.admit(socket);
    // A client that has begun its first request must finish the headers in time. One that has sent
    // nothing may stay, because frameworks open connections before they need them.
    const timer = setTimeout(() => {
      if (socket.bytesRead > 0 && !haveSentRequest.has(socket)) socket.destroy();
    }, ARRIVAL_TIMEOUT_MS).unref();
    socket.once('close', () => {
      clearTimeout(timer);
      for (const tracker of [connections, turns, budgets.arriving, budgets.unread])
        tracker.remove(socket);
    });
  }

  /**
   * A pipelined request waits for the response before it, because until then Node would not report
   * a disconnect.
   */
  private scheduleRequest(
    request: IncomingMessage,
    response: ServerResponse,
    run: () => void,
  ): void {
    const { socket } = request;
    if (socket.destroyed) return;
    this.haveSentRequest.add(socket);
    const dispatch = () => this.turns.schedule(socket, () => socket.destroyed || run());
    if (response.socket !== null) {
      dispatch();
      return;
    }
    const waiting = { length: estimateQueuedBytes(request) };
    this.budgets.arriving.hold(socket, waiting);
    response.once('socket', () => {
      this.budgets.arriving.release(socket, waiting);
      setImmediate(dispatch);
    });
  }

  private receive(
    address: HttpAddress,
    handler: Handler,
    request: IncomingMessage,
    response: ServerResponse,
  ): void {
    const { bodyBytesMax, uploadType, mayCompress = false } = address;
    const { socket } = request;
    const exchange = new Exchange(request, response, this.budgets);
    this.connections.setActivity(socket, 'arriving');
    response.once('finish', () => this.connections.setActivity(socket, 'idle'));
    const parsed = parseRequest(request);
    if (parsed === undefined) {
      response.setHeader('Connection', 'close');
      exchange.refuse(400, 'the request path is malformed');
      return;
    }
    const dispatch = (body: Uint8Array, upload?: HttpUpload) => {
      this.connections.setActivity(socket, 'answering');
      const whenGone = exchange.whenGone.bind(exchange);
      handler({ ...parsed, body, upload, whenGone }, exchange.reply(mayCompress));
    };
    const refusal = guardOrigin(address, request, response);
    if (refusal !== undefined) exchange.refuse(403, refusal);
    else if (uploadType !== undefined && request.headers['content-type'] === uploadType)
      dispatch(new Uint8Array(), exchange.upload());
    else if (bodyBytesMax !== undefined) exchange.readBody(bodyBytesMax, dispatch);
    else {
      // Discard the body, so that it does not stall the connection.
      request.resume();
      dispatch(new Uint8Array());
    }
  }
}

/** Returns an upper bound: the headers, and the part of the body that Node reads ahead. */
function estimateQueuedBytes({ headers, readableHighWaterMark }: IncomingMessage): number {
  const bodyBytes = headers['transfer-encoding']
    ? Infinity
    : Number(headers['content-length'] ?? 0);
  return HEADER_BYTES_MAX + Math.min(bodyBytes, 2 * readableHighWaterMark);
}

/**
 * Applies the Host and Origin checks, if the address requires them. Returns the reason to reject
 * the request, if any.
 */
function guardOrigin(
  { host, ownNames }: HttpAddress,
  { headers, url }: IncomingMessage,
  response: ServerResponse,
): string | undefined {
  if (ownNames === undefined) return undefined;
  // Without TLS, browsers send Sec-Fetch headers only to localhost, but they obey this header
  // everywhere.
  if (headers['user-agent']?.startsWith('Mozilla/'))
    response.setHeader('Cross-Origin-Resource-Policy', 'same-origin');
  // Health checks of load balancers send no Host header; browsers always do.
  const parsed = { host: headers.host || 'localhost', origin: headers.origin };
  return validateHostAndOrigin(parsed, [host, ...ownNames]) ?? validateFetchMetadata(headers, url);
}

/** Returns undefined for a malformed path. The request target may be an absolute URL. */
function parseRequest(request: IncomingMessage): Omit<HttpRequest, 'body'> | undefined {
  const { method = '', url = '' } = request;
  try {
    const { pathname, searchParams } = new URL(
      url.startsWith('/') ? `http://localhost${url}` : url,
    );
    const query = new Map<string, string>();
    for (const [name, value] of searchParams) if (!query.has(name)) query.set(name, value);
    return {
      method,
      query,
      path: decodeURIComponent(pathname),
      connection: getTcpEnds(request.socket),
      ...('encrypted' in request.socket && { isEncrypted: true }),
      headers: new Map(
        Object.entries(request.headersDistinct).map(([name, values = []]) => [
          name,
          values.join(', '),
        ]),
      ),
    };
  } catch (error) {
    if (error instanceof URIError || error instanceof TypeError) return undefined;
    throw error;
  }
}

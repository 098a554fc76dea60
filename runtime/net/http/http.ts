/** The HTTP port over Node's server. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Http, HttpAddress, HttpRequest, HttpUpload } from '../../../actors/ports/actor.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { openFilesMax } from '../../process/process-facts.ts';
import { endsOf } from '../tcp-ends.ts';
import { Connections, MemoryBudget, Turns } from './bounds.ts';
import { ARRIVAL_TIMEOUT_MS, type Budgets, Exchange } from './exchange.ts';
import { embeddingRefusalOf, refusalOf } from './guard.ts';

const HEADER_BYTES_MAX = 16 * 1024;
/** Some ten milliseconds of work. */
const REQUESTS_A_TURN = 128;

const serverOptions = {
  maxHeaderSize: HEADER_BYTES_MAX,
  // Frameworks take a closed connection for a failure, also one that they have not used yet; uploads last for hours.
  keepAliveTimeout: 0,
  headersTimeout: 0,
  requestTimeout: 0,
  // So the system has to find the clients whose machines are gone.
  keepAlive: true,
  keepAliveInitialDelay: 60_000,
  requireHostHeader: false,
};

type Handler = Parameters<Http['listen']>[1];
export type HttpBounds = Readonly<
  Record<'httpConnections' | 'httpArrivingBytes' | 'httpUnreadBytes', number>
>;

/** Gets the connections that ask for a WebSocket at a path that it takes. No guard has looked at them. */
export interface WebSockets {
  takes(path: string): boolean;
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

/** `bounds` hold for all its ports together. */
export function openHttp(bounds: HttpBounds = limits): NodeHttp {
  const closers = new Set<() => void>();
  const clients = new Clients(bounds);
  return {
    listen(address, handler, failed, webSockets) {
      const server = clients.serverFor(address, handler, webSockets);
      server.on('error', (error) => failed(error.message));
      server.listen({ host: address.host, port: address.port, backlog: limits.httpConnections });
      const close = () => {
        closers.delete(close);
        server.close();
        server.closeAllConnections();
      };
      closers.add(close);
      return { close };
    },
    close() {
      for (const close of closers) close();
    },
  };
}

class Clients {
  private readonly connections: Connections;
  private readonly budgets: Budgets;
  private readonly turns = new Turns(REQUESTS_A_TURN);
  private readonly haveAsked = new WeakSet<Socket>();

  constructor({ httpConnections, httpArrivingBytes, httpUnreadBytes }: HttpBounds) {
    // The other half of its descriptors is for the work of the process.
    this.connections = new Connections(Math.min(httpConnections, openFilesMax() / 2 || Infinity));
    this.budgets = {
      arriving: new MemoryBudget(httpArrivingBytes),
      unread: new MemoryBudget(httpUnreadBytes),
    };
  }

  serverFor(address: HttpAddress, handler: Handler, webSockets?: WebSockets): Server {
    const receive = (request: IncomingMessage, response: ServerResponse) =>
      this.inItsTurn(request, response, () => this.receive(address, handler, request, response));
    // Java's client offers HTTP/2 in the same way, and expects an ordinary answer.
    const shouldUpgradeCallback = ({ headers, url = '' }: IncomingMessage) =>
      headers.upgrade?.toLowerCase() === 'websocket' &&
      webSockets?.takes(url.split('?')[0]!) === true;
    return createServer({ ...serverOptions, shouldUpgradeCallback }, receive)
      .on('checkContinue', receive)
      .on('upgrade', (request, _, head) => {
        const { socket } = request;
        // Node has let go of it: who resets it must not end the process.
        socket.on('error', () => socket.destroy());
        this.haveAsked.add(socket);
        this.connections.note(socket, 'answering');
        webSockets!.open(request, socket, head);
      })
      .on('connection', (socket) => this.admit(socket));
  }

  private admit(socket: Socket): void {
    const { connections, budgets, turns, haveAsked } = this;
    connections.admit(socket);
    const timer = setTimeout(() => {
      if (socket.bytesRead > 0 && !haveAsked.has(socket)) socket.destroy();
    }, ARRIVAL_TIMEOUT_MS).unref();
    socket.once('close', () => {
      clearTimeout(timer);
      for (const keeper of [connections, turns, budgets.arriving, budgets.unread])
        keeper.forget(socket);
    });
  }

  /** A request waits for the answer to the one before it: until then Node would not tell that its client has gone. */
  private inItsTurn(request: IncomingMessage, response: ServerResponse, run: () => void): void {
    const { socket } = request;
    if (socket.destroyed) return;
    this.haveAsked.add(socket);
    const take = () => this.turns.take(socket, () => socket.destroyed || run());
    if (response.socket !== null) {
      take();
      return;
    }
    const waiting = { length: waitingBytesOf(request) };
    this.budgets.arriving.hold(socket, waiting);
    response.once('socket', () => {
      this.budgets.arriving.release(socket, waiting);
      setImmediate(take);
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
    this.connections.note(socket, 'arriving');
    response.once('finish', () => this.connections.note(socket, 'idle'));
    const asked = askedOf(request);
    if (asked === undefined) {
      response.setHeader('Connection', 'close');
      exchange.refuse(400, 'the path cannot be read');
      return;
    }
    const take = (body: Uint8Array, upload?: HttpUpload) => {
      this.connections.note(socket, 'answering');
      const whenGone = exchange.whenGone.bind(exchange);
      handler({ ...asked, body, upload, whenGone }, exchange.reply(mayCompress));
    };
    const refusal = guard(address, request, response);
    if (refusal !== undefined) exchange.refuse(403, refusal);
    else if (uploadType !== undefined && request.headers['content-type'] === uploadType)
      take(new Uint8Array(), exchange.upload());
    else if (bodyBytesMax !== undefined) exchange.readBody(bodyBytesMax, take);
    else {
      // What it carries is of no use to anybody, and must not keep the connection waiting.
      request.resume();
      take(new Uint8Array());
    }
  }
}

/** At the most: its head, and what Node reads of its body ahead. */
function waitingBytesOf({ headers, readableHighWaterMark }: IncomingMessage): number {
  const bodyBytes = headers['transfer-encoding']
    ? Infinity
    : Number(headers['content-length'] ?? 0);
  return HEADER_BYTES_MAX + Math.min(bodyBytes, 2 * readableHighWaterMark);
}

/** Keeps the pages of others out, where the address asks for it. Says what is wrong, if anything is. */
function guard(
  { host, ownNames }: HttpAddress,
  { headers }: IncomingMessage,
  response: ServerResponse,
): string | undefined {
  if (ownNames === undefined) return undefined;
  // Without TLS browsers say only to localhost who embeds it. This they obey everywhere.
  if (headers['user-agent']?.startsWith('Mozilla/'))
    response.setHeader('Cross-Origin-Resource-Policy', 'same-origin');
  // The health checks of load balancers name no host; a browser always does.
  const asked = { host: headers.host || 'localhost', origin: headers.origin };
  return refusalOf(asked, [host, ...ownNames]) ?? embeddingRefusalOf(headers);
}

/** Undefined for what can be no path. The target may be a whole URL. */
function askedOf(request: IncomingMessage): Omit<HttpRequest, 'body'> | undefined {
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
      connection: endsOf(request.socket),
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

/**
 * The server behind `mesozoo inspect --serve`. It serves the inspector's files and streams events
 * over WebSockets. It is an ordinary cluster client, with a list lease on all actors and a full
 * lease on those whose chart is open.
 *
 * On `/live` the inspector receives `{hello}`, then arrays of `{at, event}` (replayed, then live),
 * `{dropped}` if it was too slow, and `{warning}` when the cluster connection has a problem (null
 * when resolved). It sends `{watch: [session ids]}`. `/stately` serves receivers of
 * `@statelyai/inspect`.
 */

import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { isLoopback } from '../../actors/shared/http/server.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { validateHostAndOrigin } from '../../runtime/net/http/guard.ts';
import type { HttpTls } from '../../runtime/net/http/tls-port.ts';
import { acceptTls } from '../../runtime/net/http/tls-port.ts';
import { findPeerUid, getTcpEnds } from '../../runtime/net/tcp-ends.ts';
import { buildHeaders, readStaticFile, type ServedFile } from './files.ts';
import { EventHub, type EventHubOptions } from './inspector/event-hub.ts';
import { rejectUpgrade } from './reject-upgrade.ts';

export interface InspectionServerOptions extends EventHubOptions {
  readonly host: string;
  /** 0 selects a free port. */
  readonly port: number;
  readonly tls?: HttpTls | undefined;
}

export interface InspectionServer {
  /** `http://127.0.0.1:4280/` */
  readonly url: string;
  readonly port: number;
  close(): Promise<void>;
}

/** Clients send only lists of session ids. */
const RECEIVED_BYTES_MAX = 64 * 1024;
/** Maximum number of concurrent WebSocket clients. */
const CLIENTS_MAX = 64;
const OTHER_ACCOUNT =
  'this inspector serves only the account that started it: start your own, or use the web UI';

/** Throws BAD_ARGUMENT when the address cannot be listened on. */
export async function serveInspection(options: InspectionServerOptions): Promise<InspectionServer> {
  const { host } = options;
  const hub = new EventHub(options);
  const http = createServer((request, response) => void serveFile(request, response, host));
  const closePending = options.tls && acceptTls(http, options.tls);
  const sockets = new WebSocketServer({ noServer: true, maxPayload: RECEIVED_BYTES_MAX });
  http.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // After an upgrade the HTTP server no longer handles errors, and a reset during a rejection
    // must not crash the process.
    socket.on('error', () => socket.destroy());
    const rejection = validateHostAndOrigin(getHostAndOrigin(request), [host]);
    const url = parseUrl(request);
    if (rejection !== undefined) return rejectUpgrade(socket, '403 Forbidden', rejection);
    if (isLoopback(host) && !isFromOwnAccount(request.socket))
      return rejectUpgrade(socket, '403 Forbidden', OTHER_ACCOUNT);
    if (url.pathname !== '/live' && url.pathname !== '/stately')
      return rejectUpgrade(socket, '404 Not Found', 'WebSockets are at /live and /stately');
    if (sockets.clients.size >= CLIENTS_MAX)
      return rejectUpgrade(socket, '503 Service Unavailable', 'too many WebSocket connections');
    sockets.handleUpgrade(request, socket, head, (opened) => {
      if (url.pathname === '/live') hub.addInspector(opened);
      else hub.addReceiver(opened, url.searchParams.getAll('actor'));
    });
  });
  try {
    await listen(http, host, options.port);
  } catch (cause) {
    hub.end();
    throw new MesozooError(
      'BAD_ARGUMENT',
      `cannot serve on ${host}:${options.port}: ${(cause as Error).message} (choose another with --port)`,
      { cause },
    );
  }
  const address = http.address();
  const port = typeof address === 'object' && address !== null ? address.port : options.port;
  return {
    url: `http://${toUrlHost(host)}:${port}/`,
    port,
    async close() {
      hub.end();
      for (const socket of sockets.clients) socket.close(1001, 'the server is shutting down');
      sockets.close();
      http.close();
      closePending?.();
      http.closeIdleConnections();
      const closed = once(http, 'close');
      const forceClose = setTimeout(() => {
        for (const socket of sockets.clients) socket.terminate();
        http.closeAllConnections();
      }, 300);
      await closed;
      clearTimeout(forceClose);
    },
  };
}

/**
 * The events are read with an operator's login, so loopback alone is no reason to trust a client.
 * Only Linux shows the owner of a socket.
 */
function isFromOwnAccount(socket: Socket): boolean {
  if (process.platform !== 'linux') return true;
  const uid = findPeerUid(getTcpEnds(socket));
  return uid === 0 || uid === process.getuid!();
}

async function listen(http: Server, host: string, port: number): Promise<void> {
  http.listen(port, host);
  await once(http, 'listening');
}

function toUrlHost(host: string): string {
  if (host === '0.0.0.0' || host === '::') return '127.0.0.1';
  return host.includes(':') ? `[${host}]` : host;
}

function getHostAndOrigin(request: IncomingMessage) {
  return { host: request.headers.host, origin: request.headers.origin };
}

function parseUrl(request: IncomingMessage): URL {
  const path = request.url ?? '/';
  return URL.parse(path, 'http://localhost') ?? new URL('http://localhost/');
}

/** Handles a request for a static file. Exported for the test server. */
export async function serveFile(
  request: IncomingMessage,
  response: ServerResponse,
  host: string,
): Promise<void> {
  const sendText = (status: number, text: string) =>
    response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8' }).end(`${text}\n`);
  const rejection = validateHostAndOrigin(getHostAndOrigin(request), [host]);
  if (rejection !== undefined) return void sendText(403, rejection);
  if (request.method !== 'GET' && request.method !== 'HEAD')
    return void sendText(405, 'only GET and HEAD are allowed');
  const path = parseUrl(request).pathname;
  try {
    const file = await readStaticFile(path);
    if (file === undefined) return void sendText(404, `not found: ${path}`);
    sendFile(request, response, file);
  } catch (error) {
    sendText(500, `${path} cannot be served: ${(error as Error).message}`);
  }
}

function sendFile(request: IncomingMessage, response: ServerResponse, file: ServedFile): void {
  const isCached = request.headers['if-none-match'] === file.tag;
  response.writeHead(isCached ? 304 : 200, { 'content-type': file.type, ...buildHeaders(file) });
  response.end(isCached || request.method === 'HEAD' ? undefined : file.body);
}

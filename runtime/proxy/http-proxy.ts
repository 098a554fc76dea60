/** Forwards each HTTP/1 request to one instance of a service, and retries it where that is safe. */
import {
  type ClientRequest,
  createServer,
  type IncomingMessage,
  type Server,
  ServerResponse,
  STATUS_CODES,
  request as sendRequest,
} from 'node:http';
import type { Socket } from 'node:net';
import { limits } from '#protocol/core/limits.ts';
import { SERVICE_DOMAIN } from '#protocol/services/catalog.ts';
import { abort } from '../net/abort.ts';
import type { Backend, Balancer } from './balancer.ts';
import type { Flow } from './forwarding/flows.ts';
import { SOCKET_OPTIONS } from './forwarding/sockets.ts';
import { type Rejection, rejections } from './forwarding/traffic.ts';
import { Tunnel } from './forwarding/tunnel.ts';
import { buildRequestHeaders, buildResponseHeaders, hasBody } from './http-headers.ts';
import { observeUpgraded } from './observers/upgraded.ts';

const IDEMPOTENT_METHODS = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE']);
/** A request that crashes its server must not reach every instance. */
const RESENDS_MAX = 2;
const RESEND_BYTES_MAX = 64 * 1024;
const HEADER_BYTES_MAX = 64 * 1024;
const CLIENT_HEADERS_TIMEOUT_MS = 60_000;
const CLIENT_IDLE_MS = 180_000;
/** The requests of one connection that wait behind another. Node would read any number. */
const PIPELINED_MAX = 128;
/** An instance may ignore `Expect`, and some clients would then wait forever. */
const CONTINUE_TIMEOUT_MS = 1000;

const deferredWrites: (() => void)[] = [];

/**
 * Runs `write` when the event loop has read all ready sockets. Writes that follow each other wake a
 * peer only once, which saves much cpu time under load.
 */
function afterReads(write: () => void): void {
  if (deferredWrites.push(write) > 1) return;
  setImmediate(() => {
    for (const deferred of deferredWrites.splice(0)) deferred();
  });
}

/** For a message with a body. `flushHeaders` would encode each byte above 127 as UTF-8. */
function sendHeaders(message: ClientRequest | ServerResponse): void {
  message.write('', 'latin1');
}

export function createHttpProxy(balancer: Balancer): Server {
  const server = createServer({
    ...SOCKET_OPTIONS,
    maxHeaderSize: HEADER_BYTES_MAX,
    requestTimeout: 0,
    headersTimeout: CLIENT_HEADERS_TIMEOUT_MS,
    keepAliveTimeout: CLIENT_IDLE_MS,
    // Some clients offer h2c with every request. It would tie all their requests to one instance.
    shouldUpgradeCallback: (request) => request.headers.upgrade !== 'h2c' && !hasBody(request),
  });
  // Node would silently drop further headers, even those that frame the body.
  server.maxHeadersCount = 0;
  const pipelinedCounts = new WeakMap<Socket, number>();
  const countPipelined = (socket: Socket, change: number) =>
    pipelinedCounts.set(socket, (pipelinedCounts.get(socket) ?? 0) + change).get(socket)!;
  const onRequest = (request: IncomingMessage, response: ServerResponse) => {
    const { socket } = request;
    // The listener has been closed, for example because its port has left the catalog. Open
    // connections can still send requests, and we end each one after its response.
    if (!server.listening) response.shouldKeepAlive = false;
    const start = () =>
      afterReads(() => {
        if (!socket.destroyed) new Exchange(balancer, request, response, false).start();
      });
    // A pipelined response has no socket yet, and would not notice that its client is gone.
    if (response.socket !== null) start();
    else if (countPipelined(socket, 1) <= PIPELINED_MAX)
      response.once('socket', () => countPipelined(socket, -1)).once('socket', start);
    else if (!socket.destroyed) {
      balancer.traffic.countRejection('overflow');
      socket.destroy();
    }
  };
  // With the second listener, Node leaves the answer to `Expect` to the instance.
  server.on('request', onRequest).on('checkContinue', onRequest);
  server.on('upgrade', (request, socket: Socket, head) => {
    socket.on('error', () => socket.destroy()).unshift(head);
    // Used if the instance declines the upgrade.
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    try {
      response.assignSocket(socket);
    } catch {
      socket.destroy(); // The upgrade was pipelined behind an unanswered request.
      return;
    }
    socket.on('drain', () => response.emit('drain'));
    socket.on('end', () => response.socket?.destroy());
    response.on('finish', () => socket.destroySoon());
    new Exchange(balancer, request, response, true).start();
  });
  return server;
}

/** One request of a client, with all attempts to get its response. */
class Exchange {
  private readonly balancer: Balancer;
  private readonly request: IncomingMessage;
  private readonly response: ServerResponse;
  private readonly isUpgrade: boolean;
  private failed: Backend[] = [];
  /** The part of the body that was read, up to RESEND_BYTES_MAX. */
  private readonly bodyChunks: Buffer[] = [];
  private bodyBytes = 0;
  private sendCount = 0;
  private upstream: ClientRequest | undefined;
  private tunnel: Tunnel | undefined;
  private isWaiting = false;
  private hasContinued = false;
  /** Monotonic time. */
  private heldSinceMs: number | undefined;
  private readonly resume = () => {
    this.failed = [];
    this.send();
  };

  constructor(
    balancer: Balancer,
    request: IncomingMessage,
    response: ServerResponse,
    isUpgrade: boolean,
  ) {
    this.balancer = balancer;
    this.request = request;
    this.response = response;
    this.isUpgrade = isUpgrade;
  }

  start(): void {
    const { traffic, held } = this.balancer;
    if (traffic.waitingCount >= limits.proxyWaitingRequests) {
      this.reject('overflow');
      return;
    }
    this.setWaiting(true);
    this.response.on('close', () => {
      this.setWaiting(false);
      held.cancel(this.resume);
      // After a complete exchange this does nothing, and the connection stays in its pool.
      this.upstream?.destroy();
    });
    this.send();
  }

  /** `failure` describes the previous attempt. */
  private send(failure?: string, mayHold = true): void {
    const flow: Flow = {
      getActivity: () => this.tunnel?.getActivity() ?? 'busy',
      check: () => this.tunnel?.check(),
      close: () => this.tunnel?.close(),
    };
    const backend = this.balancer.acquire(flow, this.failed, this.isUpgrade);
    // No instance is ready, or this request has already failed at each ready one.
    if (backend === undefined) {
      if (mayHold) this.hold(failure);
      else this.fail(502, failure!);
      return;
    }
    try {
      this.sendTo(backend, flow);
    } catch (error) {
      // Node's client refuses some requests that its server accepts.
      this.balancer.release(backend, flow);
      this.fail(400, (error as Error).message);
    }
  }

  private hold(failure: string | undefined): void {
    this.heldSinceMs ??= performance.now();
    const rejection = this.balancer.held.hold(this.resume, this.heldSinceMs);
    if (rejection !== undefined) this.reject(rejection, failure);
  }

  private sendTo(backend: Backend, flow: Flow): void {
    const { balancer, request } = this;
    const headers = buildRequestHeaders(request, `${balancer.traffic.service}.${SERVICE_DOMAIN}`);
    if (this.isUpgrade) headers.push('Connection', 'Upgrade', 'Upgrade', request.headers.upgrade!);
    const upstream = sendRequest({
      agent: backend.pool,
      host: backend.endpoint.address,
      port: backend.endpoint.ports[0],
      method: request.method,
      path: request.url,
      headers,
      maxHeaderSize: HEADER_BYTES_MAX,
    });
    this.upstream = upstream;
    let isSent = false;
    let reason = 'it closed the connection';
    const onConnect = () => {
      isSent = true;
      this.sendBody(upstream);
    };
    const release = () => balancer.release(backend, flow, this.isUpgrade);
    const onClose = () => {
      release();
      if (!this.response.headersSent && !request.socket.destroyed)
        this.retry(backend, isSent, reason);
      else if (!request.readableEnded) request.unpipe(upstream).resume();
    };
    upstream.on('socket', (socket) => {
      if (!socket.connecting) onConnect();
      else balancer.limitConnectTime(socket.once('connect', onConnect), this.failed.length);
    });
    upstream.on('error', ({ message }) => {
      reason = message;
    });
    upstream.on('close', onClose).on('response', (answer) => this.relayResponse(backend, answer));
    if (!this.isUpgrade) return;
    upstream.on('upgrade', (answer, socket, head) => {
      upstream.off('close', onClose);
      socket.on('close', release).unshift(head);
      balancer.countRequest(backend);
      this.switchProtocols(answer, socket, backend, flow);
    });
  }

  /** The body is not read before there is a connection, so a failed connect loses none of it. */
  private sendBody(upstream: ClientRequest): void {
    const { request, bodyChunks } = this;
    this.sendCount += 1;
    if (!hasBody(request)) {
      upstream.end();
      return;
    }
    if (request.headers.expect !== undefined && request.httpVersion === '1.1') {
      const timer = setTimeout(() => this.askForBody(), CONTINUE_TIMEOUT_MS);
      upstream.on('continue', () => this.askForBody()).on('close', () => clearTimeout(timer));
    }
    if (this.sendCount === 1 && IDEMPOTENT_METHODS.has(request.method!))
      request.on('data', (chunk: Buffer) => {
        this.bodyBytes += chunk.length;
        if (this.bodyBytes <= RESEND_BYTES_MAX) bodyChunks.push(chunk);
      });
    for (const chunk of bodyChunks) upstream.write(chunk);
    if (request.readableLength === 0) sendHeaders(upstream);
    request.pipe(upstream);
  }

  private askForBody(): void {
    if (!this.hasContinued && !this.response.headersSent) this.response.writeContinue();
    this.hasContinued = true;
  }

  private retry(backend: Backend, wasSent: boolean, reason: string): void {
    const { request, upstream } = this;
    const failure = `instance ${backend.endpoint.index} failed: ${reason}`;
    this.balancer.traffic.countError(backend.endpoint.index, reason);
    request.unpipe(upstream).pause();
    backend.avoid();
    backend.closeIdleConnections();
    // A failure on a reused connection may only mean that a healthy instance has closed it as idle.
    // So we do not exclude that instance; `avoid` only makes it the last choice.
    if (!upstream!.reusedSocket) this.failed.push(backend);
    const mayResend =
      IDEMPOTENT_METHODS.has(request.method!) &&
      this.sendCount <= RESENDS_MAX &&
      this.bodyBytes <= RESEND_BYTES_MAX;
    // With no other instance left, a request normally waits for one. But a request that was sent on
    // a new connection may itself have crashed the instance, and would crash its successor too. So
    // it gets only the instances that are ready now.
    if (!wasSent || mayResend) this.send(failure, !wasSent || upstream!.reusedSocket);
    else this.fail(502, failure);
  }

  private relayResponse(backend: Backend, answer: IncomingMessage): void {
    const { response } = this;
    try {
      response.writeHead(answer.statusCode!, answer.statusMessage, buildResponseHeaders(answer));
    } catch (error) {
      this.fail(502, `instance ${backend.endpoint.index} failed: ${(error as Error).message}`);
      return;
    }
    this.balancer.countRequest(backend);
    this.countResponse(answer.statusCode!);
    // Node ends a body without framing normally, even if its connection was reset.
    let isIncomplete = false;
    this.upstream!.on('error', () => {
      isIncomplete ||= !answer.complete;
    });
    answer.on('end', () => (isIncomplete ? this.abortResponse(answer) : response.end()));
    answer.on('error', () => response.writableEnded || this.abortResponse(answer));
    afterReads(() => {
      if (response.writableEnded) return;
      // The headers leave with the first chunk, unless that is late, as in an event stream.
      if (answer.readableLength === 0 && !answer.complete) sendHeaders(response);
      answer.on('data', (chunk) => response.write(chunk) || answer.pause());
      response.on('drain', () => answer.resume());
    });
  }

  private switchProtocols(
    { rawHeaders, headers }: IncomingMessage,
    upstream: Socket,
    backend: Backend,
    flow: Flow,
  ): void {
    const { socket } = this.request;
    this.response.detachSocket(socket);
    const lines = rawHeaders.map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`));
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`, 'latin1');
    this.countResponse(101);
    const observer = observeUpgraded(headers.upgrade);
    this.tunnel = new Tunnel(socket, upstream, backend, flow, { observer });
    this.tunnel.start();
  }

  /** Without framing, as for a client of HTTP/1.0, only a reset shows that a body is incomplete. */
  private abortResponse({ headers }: IncomingMessage): void {
    const { socket } = this.request;
    const hasFraming = this.response.chunkedEncoding || headers['content-length'] !== undefined;
    if (hasFraming) socket.destroySoon();
    else abort(socket);
  }

  private setWaiting(isWaiting: boolean): void {
    this.balancer.traffic.waitingCount += Number(isWaiting) - Number(this.isWaiting);
    this.isWaiting = isWaiting;
  }

  private countResponse(status: number): void {
    this.setWaiting(false);
    this.balancer.traffic.countResponse(status);
  }

  /** `failure` describes the last attempt, if an instance is listed. */
  private reject(rejection: Rejection, failure?: string): void {
    this.balancer.traffic.countRejection(rejection);
    if (failure === undefined || rejection === 'overflow') this.fail(503, rejections[rejection]);
    else this.fail(502, failure);
  }

  private fail(status: number, cause: string): void {
    const { service } = this.balancer.traffic;
    this.countResponse(status);
    this.request.resume();
    this.response
      .writeHead(status, STATUS_CODES[status], { 'Content-Type': 'text/plain; charset=utf-8' })
      .end(`service ${service}: ${cause}; see "mesozoo service status ${service}"\n`);
  }
}
